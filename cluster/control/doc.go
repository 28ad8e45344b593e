// Package control implements a node's role in the control group, the raft group that stores cluster membership, shard
// placement and the clock offset. It bootstraps or joins a cluster, registers the node and its version, serves operator
// commands and, on the group's leader, plans and executes moves.
//
// [Directory] caches the group's state, and [Connections] provides gossip and the peer transport. The package depends
// on its node only through shard.Host and [Config], so tests and simulations can run it without a node.
// [New] shows the parts and what each depends on.
package control
