//go:build !linux

package machine

import (
	"errors"
	"os"
)

// RestartTuned does nothing on this platform.
func RestartTuned() {}

// AdviseHugePages does nothing on this platform.
func AdviseHugePages() {}

func disableHugePages() {}

// NonBlocking returns file unchanged on this platform.
func NonBlocking(file *os.File) *os.File { return file }

// DisableCoreDumps always returns an error on this platform.
func DisableCoreDumps() error { return errors.New("core dumps cannot be disabled on this platform") }
