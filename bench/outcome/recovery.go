package outcome

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
)

// A second is normal if it has no errors, at least normalShare of the baseline throughput, and a p99 within
// normalFactor of the baseline or below normalFloor. The baseline covers the calmSeconds before the fault. Recovery
// requires normalSeconds in a row.
const (
	calmSeconds   = 10
	normalSeconds = 3
	normalShare   = 0.5
	normalFactor  = 3.0
	normalFloor   = 20_000.0 // microseconds
	// fewest is the minimum sample size for a meaningful p99.
	fewest = 10
)

// Recovery describes the effect of a fault on one kind of operation in one data centre.
type Recovery struct {
	Mark       FaultMarker `json:"mark"`
	Kind       Kind        `json:"kind"`
	DataCentre string      `json:"data_centre,omitempty"`
	// Errors counts failures until recovery, and Silent the seconds without a success.
	Errors int64 `json:"errors"`
	Silent int   `json:"silent_s"`
	// Worst is the highest one-second p99 until recovery, and Usual the baseline median, in microseconds.
	Worst float64 `json:"worst_p99_us"`
	Usual float64 `json:"usual_p99_us"`
	// Normal is the seconds from the fault's start to recovery, or 0 if it had no effect. Recovered is false if the run
	// ended first.
	Normal    float64 `json:"normal_after_s"`
	Recovered bool    `json:"back"`
}

// Recoveries returns one entry for each mark, kind and data centre.
func (r Run) Recoveries() (all []Recovery) {
	for _, m := range r.Marks {
		// Sum the series of each kind. A second's p99 is the highest among operations with enough samples.
		var sums []Series
		for _, s := range r.Timeline.Operations {
			at := slices.IndexFunc(sums, func(o Series) bool { return o.Kind == s.Kind && o.DataCentre == s.DataCentre })
			if at < 0 {
				at = len(sums)
				sums = append(sums, Series{Kind: s.Kind, DataCentre: s.DataCentre})
			}
			sums[at].add(s)
		}
		for _, s := range sums {
			all = append(all, s.recovery(m))
		}
	}
	return all
}

func (s *Series) add(o Series) {
	for len(s.Count) < len(o.Count) {
		s.Count, s.Errors, s.P99 = append(s.Count, 0), append(s.Errors, 0), append(s.P99, 0)
	}
	for i, count := range o.Count {
		s.Count[i] += count
		s.Errors[i] += o.Errors[i]
		if count >= fewest {
			s.P99[i] = max(s.P99[i], o.P99[i])
		}
	}
}

// recovery judges one series.
func (s Series) recovery(m FaultMarker) Recovery {
	r := Recovery{Mark: m, Kind: s.Kind, DataCentre: s.DataCentre}
	first := min(int(m.At), len(s.Count))
	calm := max(0, first-calmSeconds)
	usual := float64(Median(s.Count[calm:first]))
	r.Usual = Median(s.P99[calm:first])
	normal := func(i int) bool {
		return s.Errors[i] == 0 && float64(s.Count[i]) >= normalShare*usual && s.P99[i] <= max(normalFactor*r.Usual, normalFloor)
	}
	// A fault's effect may be delayed, so recovery counts only from shortly after its end.
	last, inARow := first-1, 0
	for i := first; i < len(s.Count)-1; i++ { // the last second is not a whole one
		if normal(i) {
			inARow++
		} else {
			last, inARow = i, 0
		}
		if inARow >= normalSeconds && float64(i) >= m.At+normalSeconds && float64(i) >= m.Until+normalSeconds {
			r.Recovered = true
			break
		}
	}
	for i := first; i <= last; i++ {
		r.Errors += s.Errors[i]
		r.Worst = max(r.Worst, s.P99[i])
		if s.Count[i] == 0 {
			r.Silent++
		}
	}
	if last >= first {
		r.Normal = math.Max(0, float64(last+1)-m.At)
	}
	return r
}

// WriteRecoveries writes the effects of the run's faults as a table, if there were any.
func WriteRecoveries(w io.Writer, r Run) error {
	all := r.Recoveries()
	if len(all) == 0 {
		return nil
	}
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "\nfault\tfrom s\tto s\tclients in\tkind\terrors\tseconds without a response\t"+
		"usual p99 ms\tworst p99 ms\trecovered after s")
	for _, one := range all {
		back := fmt.Sprintf("%.0f", one.Normal)
		if !one.Recovered {
			back = "not recovered"
		}
		fmt.Fprintf(out, "%s\t%.1f\t%.1f\t%s\t%s\t%d\t%d\t%.1f\t%.1f\t%s\n", one.Mark.Text, one.Mark.At, one.Mark.Until, one.DataCentre, one.Kind,
			one.Errors, one.Silent, one.Usual/1000, one.Worst/1000, back)
	}
	return out.Flush()
}
