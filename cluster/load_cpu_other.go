//go:build !unix

package cluster

import "time"

// processorTime returns 0, because CPU time is not measured on this platform.
func processorTime() time.Duration { return 0 }
