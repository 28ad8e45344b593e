package meter

import (
	"context"
	"crypto/tls"
	"time"

	"vertebra/bench/outcome"
	"vertebra/cluster/placement"
)

// Server is a process that is measured.
type Server struct {
	Name, DataCentre string
	// Process is its id on this machine; 0 when it runs elsewhere.
	Process int
	// Admin is where a node serves its metrics, as host:port; empty for other systems.
	Admin string
	// If set, TLS secures the connection to Admin.
	TLS *tls.Config
}

// Usage is a process's cumulative resource usage. Unknown values are zero.
type Usage struct {
	// Process is the process id, or 0 for a remote server.
	Process int
	// CPU and CPUBefore are read after and before the scrape, so that intervals can exclude its cost.
	CPU, CPUBefore time.Duration
	// Scraped reports whether the scrape succeeded. Fsyncs counts log syncs, and Written the bytes written to disk.
	Scraped         bool
	Fsyncs, Written int64
	// Memory is the resident size in bytes.
	Memory    int64
	Waits     outcome.Waits
	ReadTimes outcome.ReadTimes
	// NotLocal lists the nodes whose reads are not local because of their clocks, according to this server's status.
	NotLocal []string
}

// The names of a node's metrics.
const (
	metricCPU     = "process_cpu_seconds_total"
	metricMemory  = "process_resident_memory_bytes"
	metricFsyncs  = "vertebra_consensus_fsync_seconds_count"
	metricWritten = "vertebra_storage_written_bytes"
	metricReads   = "vertebra_api_reads_total"
	metricWaited  = "vertebra_api_reads_waited_total"
)

// Read returns the server's current usage.
func (s Server) Read(ctx context.Context) (u Usage) {
	before, _ := s.CPU()
	figures, err := s.metrics(ctx)
	u = Usage{
		Process: s.Process, Scraped: err == nil, CPU: time.Duration(figures.Sum(metricCPU) * float64(time.Second)),
		Memory: int64(figures.Sum(metricMemory)), Fsyncs: int64(figures.Sum(metricFsyncs)), Written: int64(figures.Sum(metricWritten)),
		Waits: outcome.Waits{Reads: int64(figures.Sum(metricReads)), Waited: int64(figures.Sum(metricWaited))},
	}
	u.ReadTimes = figures.readTimes()
	u.NotLocal = figures.nodesWithProblem(placement.KindReadsNotLocal)
	u.CPUBefore = u.CPU
	if after, ok := s.CPU(); ok {
		u.CPUBefore, u.CPU = before, after
	}
	if u.Memory == 0 {
		u.Memory = procNumber(s.Process, "status", "VmRSS:") << 10
	}
	if s.Admin == "" {
		u.Written = procNumber(s.Process, "io", "write_bytes:")
	}
	return u
}

// CPU returns the CPU time of a local process, or false if it is unavailable.
func (s Server) CPU() (time.Duration, bool) {
	if s.Process == 0 {
		return 0, false
	}
	return processCPU(s.Process)
}

// Since returns the usage between two readings.
func (s Server) Since(before, after Usage) outcome.Process {
	p := outcome.Process{Name: s.Name, DataCentre: s.DataCentre, Memory: after.Memory, Restarted: before.Process != after.Process}
	if p.Restarted {
		before = Usage{Scraped: true} // a new process starts from zero
	}
	scraped := before.Scraped && after.Scraped
	if scraped || after.Process != 0 {
		p.CPU = float64(max(after.CPUBefore-before.CPU, 0)) / float64(time.Microsecond)
	}
	if scraped {
		p.Fsyncs, p.Written = max(after.Fsyncs-before.Fsyncs, 0), max(after.Written-before.Written, 0)
		p.Reads = max(after.Waits.Reads-before.Waits.Reads, 0)
		p.Waited = max(after.Waits.Waited-before.Waits.Waited, 0)
		p.ReadTimes = after.ReadTimes.Since(before.ReadTimes)
	}
	return p
}
