// Package spool sorts more keys and values than fit in memory.
//
// A [Spool] has numbered partitions, each with a buffer and a file. A full buffer is sorted and appended to the file as
// a run, and reading a partition merges its runs:
//
//	file:  (length of the run, 8 bytes | run)...
//	run:   a frame with the ID of its data key | a frame for each block
//	frame: length, 4 bytes | CRC-32, 4 bytes | content
//	block: keys and values with their lengths, compressed and then encrypted
//
// Files only grow, so their lengths are a checkpoint: a spool that is opened with them ignores all later runs.
package spool
