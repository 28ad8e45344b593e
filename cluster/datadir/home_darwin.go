package datadir

import (
	"fmt"
	"io/fs"
	"syscall"
)

// fileIdentity returns a file's inode and its time of birth, if the file system has them.
func fileIdentity(_ string, info fs.FileInfo) string {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	return fmt.Sprint(stat.Ino, stat.Birthtimespec.Sec, stat.Birthtimespec.Nsec)
}
