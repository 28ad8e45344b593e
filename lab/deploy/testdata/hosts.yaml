# The values that the three releases of TestSeparateHosts share.
nodes: 1
bootstrapExpect: 3
join:
  - leeds-0.leeds-nodes.health.svc.leeds.test:7946
  - london-0.london-nodes.health.svc.london.test:7946
  - cardiff-0.cardiff-nodes.health.svc.cardiff.test:7946
drainSeconds: 6
stopWaitSeconds: 0 # the test stops all nodes on purpose
settings:
  access: gateway
  shards: 3
  election-timeout: 2s # a busy test machine must not look like a failed leader
encryption: {secretName: encryption}
backup: {archive: /archive}
extraVolumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
extraVolumeMounts: [{name: archive, mountPath: /archive}]
