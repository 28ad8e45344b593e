// Package shard gives access to the shards of a cluster, whether their replicas are local or remote. It implements
// replicas and their visible index, routing to the leader or the nearest replica, transactions, views, searches and
// read leases.
//
// A shard depends on its node only through [Host], which supplies the peer transport, the placement, the disk, the
// clock and the stores. Tests and simulations can therefore run a shard without a node.
package shard
