# Settings of one node, for vertebra serve --config. Only the first six differ between nodes.
# `vertebra serve --help` lists all settings and their defaults.

node-id: n1
dc: leeds
# Where other nodes find this one. It listens on all of the machine's addresses.
advertise-peer: n1.vertebra.example:7080
advertise-gossip: n1.vertebra.example:7946
# Where clients reach it.
public-url: ["https://n1.vertebra.example:8080"]
# 3 on each of the three bootstrap nodes, 0 on a node that joins later.
bootstrap-expect: 3

# Some existing nodes, one in each data centre.
join: ["n1.vertebra.example:7946", "n2.vertebra.example:7946", "n3.vertebra.example:7946"]

# On a virtual machine without its host's clock, reads are local only with NTP servers in this node's data centre.
#clock-server: ["ntp1.leeds.example:123", "ntp2.leeds.example:123"]

data: /var/lib/vertebra
certs: /etc/vertebra/certs
# The CAs of prescribers' cards, and a revocation list for each. Until both files exist, the node
# rejects new prescriptions and serves everything else.
prescribers-ca: /etc/vertebra/certs/prescribers-ca.pem
prescribers-crl: /etc/vertebra/certs/prescribers-crl.pem
# Clients present tokens from /oauth2/token. Use "gateway" behind an API gateway that authenticates them.
access: strict

http: 0.0.0.0:8080
grpc: 0.0.0.0:9090
peer: 0.0.0.0:7080
gossip: 0.0.0.0:7946
# Without operators-ca.pem in certs this port must be on loopback, and serves only root, the
# node's user and the members of the group that is named after it.
admin: 127.0.0.1:7070

# The initial number of shards: about two for each node and pair of cores.
shards: 6
# Voters of each shard. Three survive the loss of one node, and of one data centre of three.
replicas: 3

log-format: json
