//go:build !linux && !darwin

package datadir

import "io/fs"

// fileIdentity returns "", because this system's files have no known identity.
func fileIdentity(string, fs.FileInfo) string { return "" }
