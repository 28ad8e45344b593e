// Package logs builds a node's logger. It redacts patient data, summarises messages that many shards repeat, and queues
// output so that a slow reader never blocks the node.
package logs
