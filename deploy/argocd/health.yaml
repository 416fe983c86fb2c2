# Argo CD's health checks for a Cluster, a Backup and an EtcdRestore, as a patch for its ConfigMap:
#
#   kubectl -n argocd patch configmap argocd-cm --type=merge --patch-file deploy/argocd/health.yaml
data:
  resource.customizations.health.etcd.coreos.com_Cluster: |
    local status = obj.status
    if status == nil or status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "waiting for the operator to read the spec"}
    end

    local active = {}
    for _, condition in ipairs(status.conditions or {}) do
      if condition.status == "True" then
        active[condition.type] = condition
      end
    end
    local function health(result, source)
      return {status = result, message = source.message or ""}
    end

    local outage = {NoQuorum = true, QuorumLost = true, Unrecoverable = true}
    if active.Stalled then
      return health("Degraded", active.Stalled)
    elseif outage[status.phase or ""] then
      return health("Degraded", status)
    elseif active.LaterData then
      return health("Degraded", active.LaterData)
    elseif status.phase == "Paused" or status.phase == "Hibernated" then
      return health("Suspended", status)
    elseif active.Reconciling then
      return health("Progressing", active.Reconciling)
    elseif active.Ready then
      return health("Healthy", status)
    elseif active.Degraded then
      return health("Degraded", active.Degraded)
    end
    return health("Progressing", status)
  resource.customizations.health.etcd.coreos.com_Backup: |
    local status = obj.status or {}
    local by_phase = {Stored = "Healthy", Verified = "Healthy", Proven = "Healthy", Failed = "Degraded"}
    return {status = by_phase[status.phase or ""] or "Progressing", message = status.message or ""}
  resource.customizations.health.etcd.coreos.com_EtcdRestore: |
    local status = obj.status or {}
    -- A request that stays in Git is skipped on purpose after a rebuild.
    local by_phase = {Succeeded = "Healthy", Skipped = "Healthy", Failed = "Degraded"}
    return {status = by_phase[status.phase or ""] or "Progressing", message = status.message or ""}
