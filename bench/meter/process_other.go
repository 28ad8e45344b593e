//go:build !linux

package meter

import "time"

// Usage of other processes is available only on Linux.
func processCPU(int) (time.Duration, bool) { return 0, false }
func procNumber(int, string, string) int64 { return 0 }

// PeakMemory returns 0, because the peak resident size is available only on Linux.
func PeakMemory(int) int64 { return 0 }
