package testenv

import "syscall"

// memoryFileSystem returns a directory in memory with at least 4 GiB free, or "" if there is none.
func memoryFileSystem() string {
	const dir = "/dev/shm"
	var stat syscall.Statfs_t
	if syscall.Statfs(dir, &stat) != nil || stat.Bavail*uint64(stat.Bsize) < 4<<30 {
		return ""
	}
	return dir
}
