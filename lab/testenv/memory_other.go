//go:build !linux

package testenv

func memoryFileSystem() string { return "" }
