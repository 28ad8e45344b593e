// Package clustercmd implements the cluster command, which inspects and changes a cluster's nodes and shards.
package clustercmd
