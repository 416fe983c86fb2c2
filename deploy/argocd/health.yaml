# Argo CD's health check for a Cluster, as a patch for its ConfigMap:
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
