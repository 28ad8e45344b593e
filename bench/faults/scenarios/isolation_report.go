package scenarios

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

// IsolationTurn is one measurement of one kind of work.
type IsolationTurn struct {
	Kind string `json:"kind"`
	// Old is set for a turn of IsolationRun.OldBinary.
	Old bool `json:"old"`
	// IdleLoadRate is the patients per second of the first load, and LoadCPU the nodes' CPU time per patient meanwhile.
	IdleLoadRate float64       `json:"idleLoadRate"`
	LoadCPU      time.Duration `json:"loadCPU"`
	// LoadRetries counts the batches that any load had to send again, and its broken streams.
	LoadRetries int `json:"loadRetries"`
	// Alone and Beside are the reads without and with the work, which completed Rate units per second.
	Alone  outcome.Readings `json:"alone"`
	Beside outcome.Readings `json:"beside"`
	Rate   float64          `json:"rate"`
	Unit   string           `json:"unit"`

	// The remaining fields are set for an overload. Capacity is the highest rate of writes, Offered the rate of the
	// overload, and the throughputs are those of a closed loop before and after it. WriteCPU is the nodes' CPU time per
	// write near capacity.
	Capacity        float64                `json:"capacity,omitzero"`
	Offered         float64                `json:"offered,omitzero"`
	Throughput      float64                `json:"throughput,omitzero"`
	ThroughputAfter float64                `json:"throughputAfter,omitzero"`
	WriteCPU        time.Duration          `json:"writeCPU,omitzero"`
	Writes          outcome.RequestSummary `json:"writes,omitzero"`
	LeaderChanges   int                    `json:"leaderChanges"`
	// Others are the writes of a second application during an overload or a flood.
	Others outcome.RequestSummary `json:"others,omitzero"`
	// BesideFew are the reads beside the few writers with whom a flood is compared. Throughput is then their rate.
	BesideFew outcome.Readings `json:"besideFew,omitzero"`
}

func (t IsolationTurn) build() string {
	if t.Old {
		return "old"
	}
	return "new"
}

// failedReads omits the reads and searches in a data centre while it has a fault.
func (t IsolationTurn) failedReads() int {
	count := t.Alone.FailedReads() + t.Beside.FailedReads() + t.BesideFew.FailedReads()
	for _, c := range t.Beside.Centres {
		if c.Centre == faultyCentre && slices.Contains(centreFaults(), t.Kind) {
			count -= c.Reads.Unserved() + c.Searches.Unserved()
		}
	}
	return count
}

// formatFigure formats a value, or returns a dash if it is not finite.
func formatFigure(value float64, decimals int) string {
	if math.IsNaN(value) || math.IsInf(value, 0) {
		return "-"
	}
	return fmt.Sprintf("%.*f", decimals, value)
}

// isolationFigure is a row of the report. Counts are added up over the turns; of other figures the median is shown.
type isolationFigure struct {
	name    string
	value   float64
	isCount bool
}

func (t IsolationTurn) figures() []isolationFigure {
	if detourFaultOf(t.Kind) != nil {
		return t.detourFigures()
	}
	all := []isolationFigure{
		{"reads alone, p99 ms", t.Alone.Tail(), false},
		{"reads beside, p50 ms", t.Beside.Estimate(t.Beside.P50, 50), false},
		{"reads beside, p99 ms", t.Beside.Tail(), false},
		{"p99 beside / alone", t.Beside.Tail() / t.Alone.Tail(), false},
		{"failed reads", float64(t.failedReads()), true},
		{t.Unit + "/s beside reads", t.Rate, false},
	}
	all = slices.Concat(all, centreFigures(t.Beside, "beside"), centreFigures(t.BesideFew, "beside 32 writers"))
	switch t.Kind {
	case kindLoad:
		return append(all, []isolationFigure{
			{"patients/s without requests", t.IdleLoadRate, false},
			{"rate beside reads / without", faults.Ratio(t.Rate, t.IdleLoadRate), false},
			{"CPU per patient, ms", faults.Milliseconds(t.LoadCPU), false},
		}...)
	case kindOverload:
		all = append(all, []isolationFigure{
			{"capacity, writes/s", t.Capacity, false},
			{"CPU per write, ms", faults.Milliseconds(t.WriteCPU), false},
			{"offered / capacity", faults.Ratio(t.Offered, t.Capacity), false},
			{"goodput / capacity", faults.Ratio(t.Rate, t.Capacity), false},
			{"throughput within 5 s / before", faults.Ratio(t.ThroughputAfter, t.Throughput), false},
		}...)
	case kindFlood:
		all = append(all, []isolationFigure{
			{"reads beside 32 writers, p99 ms", t.BesideFew.Tail(), false},
			{"p99 beside 1,024 writers / 32", t.Beside.Tail() / t.BesideFew.Tail(), false},
			{"writes/s of 32 writers", t.Throughput, false},
		}...)
	case kindStreams:
		all = append(all, isolationFigure{"retried batches", float64(t.LoadRetries), true})
	default:
		return all
	}
	if t.Kind != kindStreams {
		all = append(all, []isolationFigure{
			{"accepted writes, p99 ms", t.Writes.Tail(), false},
			{"rejected writes", float64(t.Writes.Rejected), true},
			{"failed writes", float64(t.Writes.Failed), true},
		}...)
	}
	return append(all, []isolationFigure{
		{"second application, writes", float64(t.Others.Succeeded), true},
		{"second application, rejected or failed", float64(t.Others.Unserved()), true},
		{"leader changes", float64(t.LeaderChanges), true},
	}...)
}

// IsolationTurns is the result of Isolation.
type IsolationTurns []IsolationTurn

// summary combines the turns of one kind and binary. It returns nil if there are none.
func (all IsolationTurns) summary(kind string, old bool) (figures []isolationFigure) {
	values := map[string][]float64{}
	for _, t := range all {
		if t.Kind == kind && t.Old == old {
			figures = t.figures()
			for _, f := range figures {
				values[f.name] = append(values[f.name], f.value)
			}
		}
	}
	for i, f := range figures {
		figures[i].value = outcome.Median(values[f.name])
		if slices.ContainsFunc(values[f.name], math.IsNaN) {
			figures[i].value = math.NaN() // the turn with too few successes may have been the slowest
		}
		if f.isCount {
			figures[i].value = 0
			for _, count := range values[f.name] {
				figures[i].value += count
			}
		}
	}
	return figures
}

func (f isolationFigure) text() string {
	if f.isCount || f.value >= 100 {
		return formatFigure(f.value, 0)
	}
	return formatFigure(f.value, 2)
}

// WriteText implements [faults.Report].
func (all IsolationTurns) WriteText(w io.Writer) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, kind := range append(IsolationKinds(), IsolationFaults()...) {
		figures, old := all.summary(kind, false), all.summary(kind, true)
		if figures == nil {
			continue
		}
		fmt.Fprint(out, kind)
		if old != nil {
			fmt.Fprint(out, "\tnew\told\tnew / old")
		}
		for i, f := range figures {
			fmt.Fprintf(out, "\n  %s\t%s", f.name, f.text())
			if old != nil {
				fmt.Fprintf(out, "\t%s\t", old[i].text())
				if !f.isCount {
					fmt.Fprint(out, formatFigure(f.value/old[i].value, 3))
				}
			}
		}
		fmt.Fprintln(out)
	}
	return out.Flush()
}

// Wrong implements [faults.Report]. The old binary is only compared with, so its failures do not count.
func (all IsolationTurns) Wrong() string {
	failed, changes := 0, 0
	for _, t := range all {
		if !t.Old {
			failed, changes = failed+t.failedReads()+t.failedDetourWrites(), changes+t.LeaderChanges
		}
	}
	if failed+changes == 0 {
		return ""
	}
	return fmt.Sprintf("%d requests failed, and leadership changed %d times", failed, changes)
}
