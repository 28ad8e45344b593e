package storage

import "syscall"

// The bounds of openTables. The lower one is pebble's default, which ten million patients exceed.
const minOpenTables, maxOpenTables = 1000, 1 << 16

// openTables returns how many tables of the state may stay open: a quarter of the process's files. Reopening a table
// costs several times as much as a read.
func openTables() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return minOpenTables
	}
	return int(min(max(files.Cur/4, minOpenTables), maxOpenTables))
}
