package health

import (
	"sync/atomic"
	"time"
)

// DiskProbe detects a hung disk on a node that has nothing else to write.
//
// The goroutine that calls Probe is the only writer of began.
type DiskProbe struct {
	write  func()
	uptime func() time.Duration
	began  atomic.Int64 // uptime at which the unfinished write began, or 0
}

// NewDiskProbe returns a probe that calls write, which must sync a small write to the disk.
func NewDiskProbe(write func(), uptime func() time.Duration) *DiskProbe {
	return &DiskProbe{write: write, uptime: uptime}
}

// Probe writes once. It blocks for as long as the disk does.
func (p *DiskProbe) Probe() {
	p.began.Store(int64(max(p.uptime(), 1)))
	defer p.began.Store(0)
	p.write()
}

// Stalled returns the age of the unfinished write, or 0 if there is none.
func (p *DiskProbe) Stalled() time.Duration {
	began := time.Duration(p.began.Load())
	if began == 0 {
		return 0
	}
	return max(p.uptime()-began, 0)
}
