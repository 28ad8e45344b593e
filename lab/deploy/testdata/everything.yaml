# Turns on every optional part of the chart.
image: {pullSecrets: [{name: pull}]}
nodes: 5
bootstrapExpect: 9
dataCentreLabel: topology.kubernetes.io/zone
join: ["london.example:7946", "cardiff.example:7946"]
publicURLs: ["https://a.example", "https://b.example"]
drainSeconds: 60
clockServers: ["a.example:123", "b.example:123"]
clocksCountPauses: true
settings: {copy-rate: 1048576, bulk-share: 0.5, read-leases: false, reading-dc: [a, b]}
tls: {secretName: trust, certManager: {enabled: true, dnsNames: [a.example]}}
encryption: {secretName: keys}
storage: {className: fast}
service: {type: LoadBalancer, annotations: {a: b}}
backup: {archive: "s3://bucket/prefix", credentialsSecretName: bucket, credentialsFileSecretName: bucket-file}
monitoring: {enabled: true, labels: {release: prometheus}}
nodeSelector: {disk: ssd}
tolerations: [{key: database, operator: Exists}]
priorityClassName: high
podAnnotations: {a: b}
extraVolumes: [{name: prescribers, configMap: {name: prescribers}}]
extraVolumeMounts: [{name: prescribers, mountPath: /prescribers}]
bench: {startAt: "2030-01-31T09:00:00Z", generators: 3, args: [--rate=500], secretName: callers}
