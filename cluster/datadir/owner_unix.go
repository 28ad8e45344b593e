//go:build unix

package datadir

import (
	"io/fs"
	"syscall"
)

// ownerOf returns the user id of a file's owner, or 0 if the file system has no owners.
func ownerOf(info fs.FileInfo) int {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(stat.Uid)
	}
	return 0
}
