//go:build !unix

package datadir

import "io/fs"

// ownerOf returns 0, because this system has no numeric user ids.
func ownerOf(fs.FileInfo) int { return 0 }
