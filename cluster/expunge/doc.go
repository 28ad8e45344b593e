// Package expunge removes the bytes of erased people from a node's files.
//
// An erasure deletes records, but their bytes stay in the raft log, in the store's tables and in the segments of the
// search index until those happen to be compacted. Each node therefore runs a pass of its own, at most once a day, for
// the erasures that have been swept and whose events have expired:
//
//  1. Wait until each local replica has dropped those events, and collected the garbage from before the pass.
//  2. Trim each log to the collection floor. Every replica has applied that much or needs a copy, and whatever was
//     collected was written below it.
//  3. Rewrite the index segments that have deleted documents. That also empties the store's queue for the index.
//  4. Rewrite the store.
//  5. Wait until an operator has deleted any copies of the store. Later passes do not wait for that.
//
// The node reports its progress in the control group. Every step can be repeated, and a restart repeats the
// first three. The store records how far step 4 has come, under the log index of the pass's last erasure.
//
// A shard that is copied as layers brings its source's deleted bytes with it. Before the node stores any, it abandons a
// pass for erasures that the source has not expunged, and lowers its progress to the source's. Such a pass starts again
// once the copy has ended, and removes the parts of an abandoned one.
package expunge
