// Package audit writes down who looked at what, so that it cannot quietly be changed:
// the log that each node keeps of the accesses it answers (Log), the check of such a log
// (Verify), the blocks in which its entries are kept with the people they are about
// (Block), and what is shown of them (AppendEvent).
//
// A log is a folder of segments, each a sequence of frames. A frame carries the SHA-256 of
// the frame before it and of itself, so that a frame that was taken out, changed, moved or
// put in is found and named; checkpoints signed with the node's key keep anybody without
// that key from making a new chain. What says who and whom is sealed (AES-256-GCM) with a
// key that the cluster has and the folder has not; people stand beside it as keyed hashes.
//
// The package is values and files: it knows no network and no cluster. Files are reached
// through FS alone. Log may be used from any goroutine; all else is as its comment says.
package audit
