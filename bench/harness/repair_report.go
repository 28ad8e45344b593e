package harness

import (
	"fmt"
	"io"
	"strings"

	"vertebra/bench/faults"
	"vertebra/bench/outcome"
	"vertebra/bench/page"
	"vertebra/cluster/background"
)

// The names of the steps of [Repair].
const (
	stepUsual       = "all nodes are up"
	stepPlainCopy   = "a plain copy of its files"
	stepAway        = "a node is away"
	stepCatchUp     = "it catches up"
	stepReplacement = "it is replaced"
	stepSearches    = "it serves every search"
)

// RepairStep holds the measurements of one step. Figures that do not apply to it are zero.
type RepairStep struct {
	// Program is "old" or "new" if two programs are compared.
	Program string `json:"program,omitempty"`
	Name    string `json:"name"`
	// Seconds counts from the node's start in the steps in which it recovers.
	Seconds float64 `json:"seconds"`
	faults.Pacing
	// ReceivedBytes is what the node received from the others. Releases before 0.9 do not report it.
	ReceivedBytes int64 `json:"received_bytes,omitempty"`
	// DiskBytes is the size of the node's store, without its raft log and search index.
	DiskBytes int64 `json:"disk_bytes,omitempty"`
	// NodeCPU is the CPU seconds of the recovering node since its start. SourcesCPU is what the others used beyond their
	// usual rate.
	NodeCPU    float64 `json:"node_cpu_seconds,omitempty"`
	SourcesCPU float64 `json:"sources_cpu_seconds,omitempty"`
	// Missed counts the requests that the cluster served while the node was away.
	Missed int64 `json:"missed_requests,omitempty"`
	// Copied means that the node received a snapshot of at least one shard.
	Copied  bool           `json:"copied,omitempty"`
	Clients *outcome.Phase `json:"clients,omitempty"`
}

// title describes the step for its row.
func (s RepairStep) title() string {
	title := s.Name
	switch {
	case s.Name == stepReplacement:
		title += describePacing(s.Pacing)
	case s.Name == stepCatchUp && s.Copied:
		title += " with a copy"
	case s.Name == stepCatchUp:
		title += " from the log"
	}
	if s.Program != "" {
		return s.Program + ": " + title
	}
	return title
}

// describePacing names the settings that differ from the defaults.
func describePacing(p faults.Pacing) string {
	var settings []string
	if p.CopyRate > 0 {
		settings = append(settings, fmt.Sprintf("a `copy-rate` of %d", p.CopyRate))
	}
	if p.BulkShare > 0 && p.BulkShare != background.DefaultShare {
		settings = append(settings, fmt.Sprintf("a `bulk-share` of %v", p.BulkShare))
	}
	if len(settings) == 0 {
		return ", at the default settings"
	}
	return ", at " + strings.Join(settings, " and ")
}

const mebibyte = 1 << 20

// pace describes how quickly the step restored data.
func (s RepairStep) pace() string {
	switch {
	case s.DiskBytes > 0:
		return page.Figure(float64(s.DiskBytes)/mebibyte/s.Seconds) + " MiB/s"
	case s.Missed > 0:
		return page.Figure(float64(s.Missed)/s.Seconds) + " missed requests/s"
	}
	return "-"
}

// clientCells returns the cells for the clients' p99 of reads and of writes, and for their failures.
func (s RepairStep) clientCells() []string {
	if s.Clients == nil {
		return []string{"-", "-", "-"}
	}
	reads, writes := outcome.NewHistogram(), outcome.NewHistogram()
	for _, o := range s.Clients.Operations {
		switch o.Kind {
		case outcome.KindRead:
			reads.Add(o.Latency)
		case outcome.KindWrite:
			writes.Add(o.Latency)
		}
	}
	tail := func(h outcome.Histogram) string {
		if !h.Supports(99) {
			return "too few"
		}
		return page.Figure(h.At(99).Seconds() * 1000)
	}
	return []string{tail(reads), tail(writes), fmt.Sprint(failures(*s.Clients))}
}

// RepairResults holds the steps of [Repair], in order.
type RepairResults []RepairStep

// Wrong describes the requests that failed or could not be sent, or returns "" if there are none.
func (all RepairResults) Wrong() string {
	var steps []string
	for _, s := range all {
		if s.Clients == nil {
			continue
		}
		if failed := failures(*s.Clients); failed > 0 {
			steps = append(steps, fmt.Sprintf("%d in the step %q", failed, s.title()))
		}
	}
	if len(steps) == 0 {
		return ""
	}
	return "requests failed or could not be sent: " + strings.Join(steps, ", ")
}

// WriteText writes a Markdown table.
func (all RepairResults) WriteText(w io.Writer) error {
	var b strings.Builder
	if len(all) > 0 && all[0].Clients != nil {
		fmt.Fprintf(&b, "The clients send %s requests a second.\n\n", page.Figure(all[0].Clients.Rate))
	}
	b.WriteString("| step | seconds | received, MiB | on disk, MiB | pace | read p99, ms | write p99, ms | failed |")
	b.WriteString(" its CPU, s | the others' extra CPU, s |\n|---|---|---|---|---|---|---|---|---|---|\n")
	figure := func(value float64) string {
		if value == 0 {
			return "-"
		}
		return page.Figure(value)
	}
	size := func(bytes int64) string { return figure(float64(bytes) / mebibyte) }
	for _, s := range all {
		cells := []string{s.title(), page.Figure(s.Seconds), size(s.ReceivedBytes), size(s.DiskBytes), s.pace()}
		cells = append(cells, s.clientCells()...)
		cells = append(cells, figure(s.NodeCPU), figure(s.SourcesCPU))
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}
