# Settings of this node. `vertebra serve --help` lists all of them.
#
# With these defaults the node is a standalone cluster on loopback. For a node of a real cluster, replace them
# before its first start: /usr/share/doc/vertebra/docs/deploy has node.yaml to begin with, and RUNBOOK.md.

node-id: n1
dc: dc1
data: /var/lib/vertebra

http: 127.0.0.1:8080
grpc: 127.0.0.1:9090
admin: 127.0.0.1:7070
