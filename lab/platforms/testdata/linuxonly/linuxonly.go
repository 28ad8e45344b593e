// Package linuxonly uses a constant that macOS lacks.
package linuxonly

import "syscall"

// Advice returns the constant.
func Advice() int { return syscall.MADV_HUGEPAGE }
