// Package expunge removes the bytes of erased people from a node's files.
//
// An erasure deletes records, but their bytes stay in the raft log, in the store's tables and in the segments of the
// search index until those happen to be compacted. Each node therefore runs a pass of its own, at most once a day, for
// the erasures that have been swept and whose events have expired:
//
//  1. Wait until each local replica has dropped those events, and collected the garbage from before the pass.
//  2. Trim each log to the collection floor. Every replica has applied that much, and whatever was collected
//     was written below it.
//  3. Rewrite the index segments that have deleted documents. That also empties the store's queue for the index.
//  4. Rewrite the store.
//
// The node reports its progress in the control group. Every step can be repeated, and a restart begins the pass again.
package expunge
