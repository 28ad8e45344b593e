// Package archive keeps the accesses that the logs of all nodes have in the shards of the people concerned, and finds them there.
// A log is package audit's, and so is what a block and the index of people are; this package brings them to the cluster and back.
package archive
