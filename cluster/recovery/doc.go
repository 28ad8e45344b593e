// Package recovery rewrites the data directory of a stopped node after a disaster. It starts no node, but a node that was
// restored together with others calls [FinishRestore] during its first start.
//
// [Recover] and [RecoverShards] continue from the replicas that survive in a directory, which [Inspect] describes.
// [Restore] and [RestoreShard] load a point in time from an archive, and [Trial] proves that they could. Each recovered
// or restored shard starts a new era of log indexes, so that replicas of its former history cannot overwrite it. Every
// operation can be repeated after a crash.
package recovery
