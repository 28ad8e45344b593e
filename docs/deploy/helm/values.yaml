# docs/operations/kubernetes.md explains how to use this chart. The nodes are named RELEASE-0, RELEASE-1 and so on.

# No image is published. Build one from docs/deploy/Dockerfile.
image:
  repository: vertebra
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes in this release. Drain and remove nodes before you lower it.
nodes: 3
# The data centre of these nodes.
dataCentre: dc1
# If set, each node takes its data centre from this label of its pod instead, such as topology.kubernetes.io/zone.
dataCentreLabel: ""
# The number of nodes, in all releases together, that form a new cluster. 0 joins an existing one.
bootstrapExpect: 3
# Gossip addresses (host:7946) of nodes in other releases.
join: []
# The DNS domain of this Kubernetes cluster.
clusterDomain: cluster.local

# Base URLs that clients use. The default is that of the Service.
publicURLs: []
# How long a stopping node keeps serving. It must exceed the time that your load balancer takes to notice.
drainSeconds: 15
# Other settings of vertebra serve, by flag name. Those that the chart sets itself are rejected.
settings:
  log-format: json

tls:
  # The Secret with the files of the --certs directory. The default is RELEASE-certs.
  secretName: ""
  # If enabled, cert-manager issues the node and server certificates. The Secret above still provides the CA
  # certificates and the gossip keys.
  certManager:
    enabled: false
    nodeIssuer: {kind: Issuer, name: vertebra-nodes}
    serverIssuer: {kind: Issuer, name: vertebra-servers}
    # Further names for the server certificate.
    dnsNames: []

encryption:
  # If set, data on disk is encrypted with the entry "keys" of this Secret.
  secretName: ""

storage:
  size: 100Gi
  # Empty selects the default storage class.
  className: ""

# A node derives its memory budget from the limit.
resources:
  requests: {cpu: "2", memory: 8Gi}
  limits: {memory: 8Gi}

service:
  type: ClusterIP
  annotations: {}

backup:
  # If set, a Job stores this schedule in the cluster after each installation or upgrade. Set it in one release only.
  archive: ""
  every: 24h
  keep: 336h
  # The Secret with the Job's clients-ca.pem, operator.pem and operator.key. The default is RELEASE-operator.
  operatorSecretName: ""
  # If set, this Secret gives the nodes AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Set it in every release.
  credentialsSecretName: ""

monitoring:
  # Creates a ServiceMonitor and a PrometheusRule, which need the Prometheus Operator.
  enabled: false
  # Turn the rules off if this Prometheus does not scrape all nodes of the cluster.
  rules: true
  # The job label of the metrics. Use the same one in all releases of a cluster.
  job: vertebra
  interval: 30s
  # Labels by which Prometheus selects the two resources.
  labels: {}

# Pods are spread evenly over the values of these machine labels.
topologySpread:
  kubernetes.io/hostname: DoNotSchedule
  topology.kubernetes.io/zone: ScheduleAnyway
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# For example, a shared directory for backups, or the file of prescribers-ca.
extraVolumes: []
extraVolumeMounts: []
