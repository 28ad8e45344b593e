package outcome

import (
	"math"
	"slices"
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
	// chanceDeviations is the number of standard deviations by which random arrivals may fall short of their rate.
	chanceDeviations = 3
)

// Recovery describes the effect of a fault on one kind of operation in one data centre.
type Recovery struct {
	Mark       FaultMarker `json:"mark"`
	Kind       Kind        `json:"kind"`
	DataCentre string      `json:"data_centre,omitempty"`
	// Errors is its share of Assessment.FailedInFault. Silent counts the seconds without a success until recovery.
	Errors int64 `json:"errors"`
	Silent int   `json:"silent_s"`
	// Worst is the highest one-second p99 until the fault's end or recovery, and Usual the baseline median, in
	// microseconds. Both are 0 if the baseline has too few requests, and Worst also if the later seconds have.
	Worst float64 `json:"worst_p99_us"`
	Usual float64 `json:"usual_p99_us"`
	// Normal is the seconds from the fault's start to recovery, or 0 if it had no effect. Recovered is false if the run
	// ended first.
	Normal    float64 `json:"normal_after_s"`
	Recovered bool    `json:"back"`
}

// Recoveries returns one entry for each mark, kind and data centre.
func (r Run) Recoveries() (all []Recovery) {
	for mark, m := range r.Marks {
		// Sum the series of each kind. A second's p99 is the highest among operations with enough samples.
		var sums []Series
		failures := map[int]int64{}
		for _, s := range r.Timeline.Operations {
			at := slices.IndexFunc(sums, func(o Series) bool { return o.Kind == s.Kind && o.DataCentre == s.DataCentre })
			if at < 0 {
				at = len(sums)
				sums = append(sums, Series{Kind: s.Kind, DataCentre: s.DataCentre})
			}
			sums[at].add(s)
			failures[at] += r.failuresIn(mark, s)
		}
		for at, s := range sums {
			one := s.recovery(m)
			one.Errors = failures[at]
			all = append(all, one)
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

// baseline describes the seconds before a fault.
type baseline struct {
	// rate is the median number of successes in a second, and mean their mean.
	rate, mean float64
	// p99 is the median of the seconds' p99, or 0 unless most seconds have enough requests for one.
	p99 float64
}

// baselineBefore returns the baseline for a fault that begins in the given second.
func (s Series) baselineBefore(second int) baseline {
	from := max(0, second-calmSeconds)
	b := baseline{rate: float64(Median(s.Count[from:second]))}
	for _, count := range s.Count[from:second] {
		b.mean += float64(count) / float64(second-from)
	}
	measured := slices.DeleteFunc(slices.Clone(s.P99[from:second]), func(p99 float64) bool { return p99 == 0 })
	if 2*len(measured) > second-from {
		b.p99 = Median(measured)
	}
	return b
}

// isNormal reports whether a second is like the baseline, in the respects for which there are enough requests.
func (s Series) isNormal(second int, b baseline) bool {
	isSlow := b.p99 > 0 && s.P99[second] > max(normalFactor*b.p99, normalFloor)
	// At a low rate a second may be empty by chance, but a long silence is not.
	isSilent := isShortfall(0, b.mean*float64(s.silenceAround(second)))
	return s.Errors[second] == 0 && !isSlow && !isSilent && !isShortfall(float64(s.Count[second]), b.rate)
}

// isShortfall reports whether a count is below the normal share of the expected one, and lower than chance explains.
func isShortfall(count, expected float64) bool {
	return count < normalShare*expected && count < expected-chanceDeviations*math.Sqrt(expected)
}

// silenceAround returns the length of the stretch without a success that includes a second, or 0.
func (s Series) silenceAround(second int) int {
	from, to := second, second
	for to < len(s.Count) && s.Count[to] == 0 {
		to++
	}
	for to > second && from > 0 && s.Count[from-1] == 0 {
		from--
	}
	return to - from
}

// recovery returns the effect of a fault on one series.
func (s Series) recovery(m FaultMarker) Recovery {
	first := min(int(m.At), len(s.Count))
	usual := s.baselineBefore(first)
	r := Recovery{Mark: m, Kind: s.Kind, DataCentre: s.DataCentre, Usual: usual.p99}
	// A fault's effect may be delayed, so recovery counts only from shortly after its end.
	last, inARow := first-1, 0
	for i := first; i < len(s.Count)-1; i++ { // the last second is not a whole one
		if s.isNormal(i, usual) {
			inARow++
		} else {
			last, inARow = i, 0
		}
		if inARow >= normalSeconds && float64(i) >= max(m.At, m.Until)+normalSeconds {
			r.Recovered = true
			break
		}
	}
	for i := first; i <= last; i++ {
		if s.Count[i] == 0 {
			r.Silent++
		}
	}
	if usual.p99 > 0 {
		for i := first; i <= max(last, int(m.Until)) && i < len(s.P99); i++ {
			r.Worst = max(r.Worst, s.P99[i])
		}
	}
	if last >= first {
		r.Normal = math.Max(0, float64(last+1)-m.At)
	}
	return r
}
