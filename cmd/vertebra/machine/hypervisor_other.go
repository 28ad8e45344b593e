//go:build !linux

package machine

import (
	"errors"
	"time"
)

// IsVirtual returns true, because a hypervisor cannot be ruled out on this platform.
func IsVirtual() bool { return true }

// Firmware finds no names on this platform.
func Firmware() (vendor, product string) { return "", "" }

// OpenHostClock finds no clock on this platform.
func OpenHostClock() (read func() (time.Time, error), err error) { return nil, nil }

// Kernel is not available on this platform.
type Kernel struct{}

// MarkKernel always returns an error on this platform.
func MarkKernel() (*Kernel, error) { return nil, errors.ErrUnsupported }

// Mark returns 0.
func (*Kernel) Mark() uint64 { return 0 }

// Runs returns false.
func (*Kernel) Runs(uint64) bool { return false }
