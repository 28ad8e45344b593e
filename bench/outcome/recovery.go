package outcome

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
)

// What is normal, judged second by second: no errors, at least normalShare of the answers
// and at most normalFactor of the p99 that were usual in the calm seconds before, for
// normalSeconds in a row. A p99 below normalFloor is never too long: a thousandth that a
// busy machine adds is no fault of anybody's.
const (
	calmSeconds   = 10
	normalSeconds = 3
	normalShare   = 0.5
	normalFactor  = 3.0
	normalFloor   = 20_000.0 // microseconds
	// fewest is below how many answers a second's p99 says nothing.
	fewest = 10
)

// Recovery is how one kind of call, of clients of one data centre, came through a mark.
type Recovery struct {
	Mark       Mark   `json:"mark"`
	Kind       Kind   `json:"kind"`
	DataCentre string `json:"data_centre,omitempty"`
	// Errors were counted, and Silent seconds went by without any right answer, until all was
	// normal again.
	Errors int64 `json:"errors"`
	Silent int   `json:"silent_s"`
	// Worst is the longest p99 of a second until then, Usual the median before, in
	// microseconds.
	Worst float64 `json:"worst_p99_us"`
	Usual float64 `json:"usual_p99_us"`
	// Normal is how many seconds after the mark's beginning all was normal again, to a whole
	// second; 0 when it never was not. Back is false when the run ended before.
	Normal float64 `json:"normal_after_s"`
	Back   bool    `json:"back"`
}

// Recoveries are of every mark, kind and data centre of a run.
func (r Run) Recoveries() (all []Recovery) {
	for _, m := range r.Marks {
		// The series of a kind are added up: a second's p99 is the longest of the operations that had enough answers in it.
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
func (s Series) recovery(m Mark) Recovery {
	r := Recovery{Mark: m, Kind: s.Kind, DataCentre: s.DataCentre}
	first := min(int(m.At), len(s.Count))
	calm := max(0, first-calmSeconds)
	usual := medianOf(s.Count[calm:first])
	r.Usual = medianOf(s.P99[calm:first])
	normal := func(i int) bool {
		return s.Errors[i] == 0 && float64(s.Count[i]) >= normalShare*usual && s.P99[i] <= max(normalFactor*r.Usual, normalFloor)
	}
	// What a fault does shows within its time, or a little later: until then calm is no
	// recovery.
	last, inARow := first-1, 0
	for i := first; i < len(s.Count)-1; i++ { // the last second is not a whole one
		if normal(i) {
			inARow++
		} else {
			last, inARow = i, 0
		}
		if inARow >= normalSeconds && float64(i) >= m.At+normalSeconds && float64(i) >= m.Until+normalSeconds {
			r.Back = true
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

func medianOf[T int64 | float64](all []T) float64 {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	return float64(sorted[len(sorted)/2])
}

// WriteRecoveries writes what the marks did, as a table; nothing for a run without any.
func WriteRecoveries(w io.Writer, r Run) error {
	all := r.Recoveries()
	if len(all) == 0 {
		return nil
	}
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "\nwhat was done\tfrom s\tto s\tto clients in\tkind\terrors\tseconds without an answer\tusual p99 ms\tworst p99 ms\tnormal after s")
	for _, one := range all {
		back := fmt.Sprintf("%.0f", one.Normal)
		if !one.Back {
			back = "not before the end"
		}
		fmt.Fprintf(out, "%s\t%.1f\t%.1f\t%s\t%s\t%d\t%d\t%.1f\t%.1f\t%s\n", one.Mark.Text, one.Mark.At, one.Mark.Until, one.DataCentre, one.Kind,
			one.Errors, one.Silent, one.Usual/1000, one.Worst/1000, back)
	}
	return out.Flush()
}
