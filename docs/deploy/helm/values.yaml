# docs/operations/kubernetes.md explains how to use this chart. The nodes are named RELEASE-0, RELEASE-1 and so on.

# No image is published. Build one from docs/deploy/Dockerfile.
image:
  repository: vertebra
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes in this release. Drain and remove nodes before you lower it; see confirm.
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
# How long a pod that is told to stop keeps running while a shard needs it for a majority.
stopWaitSeconds: 3600
# The pause between two pods of a rollout, in which caches warm up.
minReadySeconds: 30
# NTP servers (host:123) in the nodes' data centre, by which they notice that their virtual machines were paused. Without
# them, such nodes ask their leaders for every read. See docs/operations/machines.md.
clockServers: []
# Set this instead only if the machines' clocks keep running while they are paused or migrated.
clocksCountPauses: false
# Other settings of vertebra serve, by flag name. Those that the chart sets itself are rejected.
settings:
  log-format: json

# The chart rejects dangerous upgrades. To override a check once, set it to the revision that the error names.
confirm:
  # The nodes that a lower value of nodes deletes have been drained and removed.
  shrink: 0
  # The upgrade may start although a pod is not ready.
  unready: 0

# If args is set, all nodes stop, and a Job runs vertebra with these arguments on the volume of one of them.
offline:
  args: []
  node: 0

# If archive is set, all nodes stop, and a Job for each restores its shards into its empty volume.
restore:
  archive: ""
  # The data centre of each node, in all releases together. The default is the nodes of this release, in dataCentre.
  nodes: {}
  # Further flags of vertebra backup restore, such as --at and --until.
  args: []
  # Set this if encryption.secretName is set, and the archive is not encrypted.
  unencrypted: false

tls:
  # The Secret with the files of the --certs directory. The default is RELEASE-certs. To accept
  # prescriptions, it needs prescribers-ca.pem and prescribers-crl.pem.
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
  # The manual explains how to change the size of existing volumes.
  size: 100Gi
  # Empty selects the default storage class.
  className: ""

# A node derives its memory budget from the memory limit, and the cores for background work from the CPU request.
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
  # Or the entry "credentials" of this Secret is their shared credentials file, which can change without a restart.
  credentialsFileSecretName: ""

# Load generators; see docs/guides/benchmarking.md.
bench:
  # If set, Jobs run vertebra bench run at this time, such as "2030-01-31T09:00:00Z". Use the same one in all releases.
  startAt: ""
  # The number of generators in all releases together.
  generators: 1
  # The generators that this release runs, counted from 0. Empty runs all of them.
  indexes: []
  # Further flags, such as --workload=spine-day.
  args: []
  # The Secret with profile.json, clients-ca.pem, gateway.pem and gateway.key. The default is RELEASE-bench.
  secretName: ""
  resources:
    requests: {cpu: "2", memory: 1Gi}

monitoring:
  # Creates a ServiceMonitor and a PrometheusRule, which need the Prometheus Operator.
  enabled: false
  # Turn the rules off if this Prometheus does not scrape all nodes of the cluster.
  rules: true
  # The job label of the metrics. Use the same one in all releases of a cluster.
  job: vertebra
  # Their namespace label. The default is the release's. Set it if the releases of one cluster are in several namespaces.
  namespace: ""
  interval: 30s
  # Labels by which Prometheus selects the two resources.
  labels: {}

# If false, a pod waits until it can have a machine without another pod of this release. If true, the loss of one
# machine can stop a shard's majority.
shareMachines: false
# Pods are spread evenly over the values of these machine labels.
topologySpread:
  kubernetes.io/hostname: DoNotSchedule
  topology.kubernetes.io/zone: ScheduleAnyway
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# For example, a shared directory for backups, or a CRL that is too large for a Secret, which
# settings.prescribers-crl then names.
extraVolumes: []
extraVolumeMounts: []
