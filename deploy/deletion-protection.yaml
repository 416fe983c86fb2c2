# Makes the API server refuse to delete a Cluster that has the annotation etcd.coreos.com/deletion-protection: "true".
# Apply it once, as an administrator. It does not cover deleting the namespace or the CRD.
#
#   kubectl apply -f deploy/deletion-protection.yaml
#
# Keep the names, because `kubectl etcd status` looks for them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-deletion-protection
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [etcd.coreos.com], apiVersions: ["*"], resources: [clusters], operations: [DELETE]}
  matchConditions:
    # Any value but "false" counts, so that "True" or "yes" does not leave a cluster unprotected.
    - name: is-protected
      expression: oldObject.metadata.?annotations[?'etcd.coreos.com/deletion-protection'].orValue('false') != 'false'
  validations:
    # A refusal could not save the pods and volumes of a namespace, and would only make its deletion hang.
    - expression: has(namespaceObject.metadata.deletionTimestamp)
      reason: Forbidden
      messageExpression: >-
        'this Cluster is protected from deletion. If you forced an apply or a sync, retry without force to see why the
        change is refused. To delete the Cluster on purpose, first run `kubectl -n ' + oldObject.metadata.namespace +
        ' annotate clusters.etcd/' + oldObject.metadata.name + ' etcd.coreos.com/deletion-protection-`'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-deletion-protection
spec:
  policyName: etcd-deletion-protection
  validationActions: [Deny]
