# An object of every kind that the API server stores and does not create by itself. Kinds that it does not serve are
# skipped. The webhooks and policies match nothing.
- {apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {sample: "yes"}}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: texts, namespace: shop, annotations: {empty: ""}}
  immutable: false
  binaryData: {bytes: /wD+, none: ""}
  # Strings that YAML can get wrong.
  data:
    "on": "off"
    "y": "n"
    "010": "0x1f"
    "1e3": "1_000"
    "null": "~"
    time: "12:30:45"
    date: "2026-11-24"
    merge: "<<"
    equals: "="
    lines: "one\n  two\n\n"
    indented: "  one\ntwo"
    blank: "\n"
    tab: "one\n\ttwo \n"
    windows: "one\r\ntwo\r\n"
    document: "one\n---\ntwo\n...\n"
    comment: "a #b: c"
    controls: "\e[2J\0\x7f\x85\u2028\ufeff"
    breaks: "one\u2028two\nthree\x85four\n"
    unicode: "größe 🍐"
    long: "a long line that has spaces,  also two in a row, and goes on for more than the eighty characters at which YAML folds "
- {apiVersion: v1, kind: ConfigMap, metadata: {name: tabs, namespace: shop}, data: {first: "\tone\ntwo\n", later: "\n\tone\n"}}
- {apiVersion: v1, kind: Secret, metadata: {name: db, namespace: shop}, stringData: {password: quince, none: ""}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: web, namespace: shop}, automountServiceAccountToken: false}
- apiVersion: v1
  kind: Service
  metadata: {name: web, namespace: shop}
  spec: {selector: {app: web}, ports: [{name: a, port: 80, targetPort: http}, {name: b, port: 81, targetPort: 8081}]}
- {apiVersion: v1, kind: Service, metadata: {name: peers, namespace: shop}, spec: {clusterIP: None}}
- {apiVersion: v1, kind: Service, metadata: {name: alias, namespace: shop}, spec: {type: ExternalName, externalName: example.com}}
- apiVersion: v1
  kind: Endpoints
  metadata: {name: web, namespace: shop}
  subsets: [{addresses: [{ip: 192.0.2.7}], ports: [{port: 80}]}]
- apiVersion: v1
  kind: Event
  metadata: {name: started, namespace: shop}
  involvedObject: {kind: Pod, namespace: shop, name: web}
  firstTimestamp: "2026-11-24T03:00:00Z"
  count: 2
- apiVersion: events.k8s.io/v1
  kind: Event
  metadata: {name: pulled, namespace: shop}
  regarding: {kind: Pod, namespace: shop, name: web}
  eventTime: "2026-11-24T03:00:00.012300Z"
  type: Normal
  action: Pull
  reason: Pulled
  reportingController: example.com/test
  reportingInstance: one
- apiVersion: v1
  kind: Pod
  metadata: {name: web, namespace: shop, finalizers: [example.com/keep]}
  spec:
    terminationGracePeriodSeconds: 0
    securityContext: {runAsUser: 0, supplementalGroups: [0, 2147483647]}
    tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: -1}]
    volumes:
      - {name: empty, emptyDir: {}}
      - {name: sized, emptyDir: {sizeLimit: 1536Mi}}
      - {name: all, projected: {sources: [{secret: {name: db, optional: false}}, {downwardAPI: {items: [{path: cpu, resourceFieldRef: {containerName: web, resource: limits.cpu}}]}}]}}
    containers:
      - name: web
        image: web
        args: ["", "-v"]
        env: [{name: EMPTY}, {name: PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}]
        resources: {limits: {cpu: 0.5, memory: 1e9}}
        livenessProbe: {httpGet: {port: http}}
        readinessProbe: {grpc: {port: 81}}
- apiVersion: v1
  kind: PodTemplate
  metadata: {name: web, namespace: shop}
  template: &template
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web}]}
- {apiVersion: v1, kind: ReplicationController, metadata: {name: web, namespace: shop}, spec: {replicas: 0, template: *template}}
- {apiVersion: v1, kind: LimitRange, metadata: {name: small, namespace: shop}, spec: {limits: [{type: PersistentVolumeClaim, max: {storage: 1Ti}}]}}
- {apiVersion: v1, kind: ResourceQuota, metadata: {name: few, namespace: shop}, spec: {hard: {count/things.example.org: 0}}}
- {apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {podCIDRs: [198.51.100.0/24], taints: [{key: a, effect: NoExecute, timeAdded: "9999-12-31T23:59:59Z"}]}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: disk}
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: disk.example.com, volumeHandle: "1"}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data, namespace: shop}
  spec: &claim {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web, namespace: shop}
  spec: {selector: &selector {matchLabels: {app: web}}, template: *template, strategy: {rollingUpdate: {maxUnavailable: 0}}}
- {apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web, namespace: shop}, spec: {selector: *selector, template: *template}}
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: web, namespace: shop}, spec: {selector: *selector, template: *template}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: web, namespace: shop}
  spec: {serviceName: db, selector: *selector, template: *template, volumeClaimTemplates: [{metadata: {name: data}, spec: *claim}]}
- {apiVersion: apps/v1, kind: ControllerRevision, metadata: {name: web, namespace: shop}, revision: 9007199254740993, data: {spec: {a: [1, null]}}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: web, namespace: shop}
  spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: once, namespace: shop}
  spec: &job {template: {spec: {restartPolicy: Never, containers: [{name: job, image: job}]}}}
- {apiVersion: batch/v1, kind: CronJob, metadata: {name: daily, namespace: shop}, spec: {schedule: "* 3 * * *", jobTemplate: {spec: *job}}}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web, namespace: shop}, spec: {selector: {}, minAvailable: 50%}}
- apiVersion: certificates.k8s.io/v1
  kind: CertificateSigningRequest
  metadata: {name: web}
  spec:
    signerName: example.com/test
    usages: [client auth]
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTk1FRUNBUUF3RGpFTU1Bb0dBMVVFQXd3RGQyVmlNQ293QlFZREsyVndBeUVBMjBGTmlaN2FMbUxoS3Rsago1Uk9tTXVyYnRENXUyaGIyUGo0RkZnZFZHOUNnQURBRkJnTXJaWEFEUVFDU3h2ejJTRlFsQ1RVWjhhemhPSllGClR5M1Iwcmk3V0JmM0Q5QmhEYzhVc3N3VEJ5ZWpWSThDWlRHbmpuWFJQVlgwY3pZc0grN2tzVHhKV1BZTHR2QVAKLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: web, namespace: shop}, spec: {holderIdentity: "", renewTime: "2026-11-24T03:00:00.000000Z"}}
- {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web, namespace: shop}, addressType: IPv4, endpoints: [{addresses: [192.0.2.7], conditions: {ready: false}}]}
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: edge}, spec: {controller: example.com/edge}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web, namespace: shop}
  spec: {rules: [{host: example.com, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
- {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open, namespace: shop}, spec: {podSelector: {}, ingress: [{}]}}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: small}, handler: small, overhead: {podFixed: {cpu: 10m}}}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: "shop:reader", namespace: shop}, rules: [{apiGroups: [""], resources: ["*"], verbs: [get]}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: shop}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: reader, namespace: shop}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "shop:reader"}
  subjects: [{kind: ServiceAccount, name: web}]
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: shop}, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: shop}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: low}, value: -10}
- apiVersion: resource.k8s.io/v1
  kind: DeviceClass
  metadata: {name: card}
  spec: {config: [{opaque: {driver: card.example.com, parameters: {mode: fast}}}]}
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaim
  metadata: {name: card, namespace: shop}
  spec: &devices {devices: {requests: [{name: card, exactly: {deviceClassName: card}}]}}
- {apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: card, namespace: shop}, spec: {spec: *devices}}
- apiVersion: resource.k8s.io/v1
  kind: ResourceSlice
  metadata: {name: cards}
  spec:
    driver: card.example.com
    nodeName: n1
    pool: {name: n1, generation: 0, resourceSliceCount: 1}
    devices: [{name: card, attributes: {slot: {int: 0}, fast: {bool: false}}, capacity: {memory: {value: 8Gi}}}]
- {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: disk.example.com}, spec: {}}
- {apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: n1}, spec: {drivers: [{name: disk.example.com, nodeID: n1}]}}
- {apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, metadata: {name: disks, namespace: shop}, storageClassName: fast, capacity: 1Ti}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: disk.example.com}
- {apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: fast}, driverName: disk.example.com, parameters: {iops: "500"}}
- apiVersion: storage.k8s.io/v1
  kind: VolumeAttachment
  metadata: {name: disk}
  spec: {attacher: disk.example.com, nodeName: n1, source: {persistentVolumeName: disk}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata: {name: things}
  webhooks: &webhooks
    - name: things.example.org
      admissionReviewVersions: [v1]
      sideEffects: None
      clientConfig: {service: {namespace: shop, name: absent}}
      rules: &rules [{operations: [CREATE], apiGroups: [example.org], apiVersions: [v1], resources: [things]}]
- {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: things}, webhooks: *webhooks}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata: {name: things}
  spec: {matchConstraints: {resourceRules: *rules}, validations: [{expression: "true"}]}
- {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: things}, spec: {policyName: things, validationActions: [Deny]}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicy
  metadata: {name: things}
  spec:
    matchConstraints: {resourceRules: *rules}
    reinvocationPolicy: Never
    mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}]
- {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, metadata: {name: things}, spec: {policyName: things}}
# What all versions of a CRD share is stored once.
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {plural: widgets, kind: Widget, shortNames: [wd]}
    versions:
      - name: v1
        served: true
        storage: true
        subresources: {status: {}}
        additionalPrinterColumns: &columns [{name: Color, type: string, jsonPath: .color}]
        selectableFields: [{jsonPath: .color}]
        schema: &schema {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {color: {type: string}}}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: gadgets.example.net}
  spec:
    group: example.net
    scope: Cluster
    names: {plural: gadgets, kind: Gadget}
    conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: shop, name: absent}}}}
    versions:
      - {name: v1, served: true, storage: true, schema: *schema, additionalPrinterColumns: *columns}
      - {name: v2, served: false, storage: false, schema: {openAPIV3Schema: {type: object}}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: vaults.example.net}
  spec:
    group: example.net
    scope: Cluster
    names: {plural: vaults, kind: Vault}
    versions: [{name: v1, served: true, storage: true, schema: *schema}]
- {apiVersion: example.com/v1, kind: Widget, metadata: {name: red, namespace: shop}, color: red, spec: {share: 0.1, none: null, nested: [[], {}]}}
- {apiVersion: example.net/v1, kind: Vault, metadata: {name: gold}}
