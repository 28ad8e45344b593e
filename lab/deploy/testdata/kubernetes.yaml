# The values with which TestKubernetes installs its release.
image: {tag: v1}
nodes: 1
bootstrapExpect: 1
drainSeconds: 2
minReadySeconds: 0 # safety must not depend on this pause
settings:
  access: gateway
  shards: 4
  memory: 1GiB
  election-timeout: 2s # a busy test machine must not look like a failed leader
extraVolumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
extraVolumeMounts: [{name: archive, mountPath: /archive}]
