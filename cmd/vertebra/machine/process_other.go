//go:build !linux

package machine

import (
	"errors"
	"os"
)

// RestartTuned does nothing on this platform.
func RestartTuned() {}

// HugeHeap does nothing on this platform.
func HugeHeap() {}

// Unblocked returns file unchanged on this platform.
func Unblocked(file *os.File) *os.File { return file }

// ForbidDumps always returns an error on this platform.
func ForbidDumps() error { return errors.New("core dumps cannot be disabled on this platform") }
