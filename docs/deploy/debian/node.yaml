# Settings of this node. `vertebra serve --help` lists all of them.
#
# As they stand here, the node is a cluster of its own that only this machine reaches. For a node of a real cluster, replace them
# before its first start: /usr/share/doc/vertebra/docs/deploy has node.yaml to begin with, and RUNBOOK.md.

node-id: n1
dc: dc1
data: /var/lib/vertebra

http: 127.0.0.1:8080
grpc: 127.0.0.1:9090
admin: 127.0.0.1:7070
