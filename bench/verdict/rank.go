package verdict

import (
	"math"
	"slices"
)

// Interval is an estimate with its confidence interval. Unbounded ends are infinite.
type Interval struct{ Low, Estimate, High float64 }

// paired estimates the centre of differences, each of one pair.
func paired(differences []float64, confidence float64) Interval {
	n := len(differences)
	if n == 0 {
		return unbounded(0)
	}
	averages := make([]float64, 0, n*(n+1)/2)
	for i, a := range differences {
		for _, b := range differences[i:] {
			averages = append(averages, (a+b)/2)
		}
	}
	return between(averages, signedRanks(n), confidence)
}

// unpaired estimates by how much the values of b are above those of a.
func unpaired(a, b []float64, confidence float64) Interval {
	if len(a) == 0 || len(b) == 0 {
		return unbounded(0)
	}
	differences := make([]float64, 0, len(a)*len(b))
	for _, x := range a {
		for _, y := range b {
			differences = append(differences, y-x)
		}
	}
	return between(differences, rankSums(len(a), len(b)), confidence)
}

func unbounded(estimate float64) Interval { return Interval{math.Inf(-1), estimate, math.Inf(1)} }

// between returns the median of values and its confidence interval. chance is the null distribution of the number of
// positive values, and determines how many are trimmed from each end.
func between(values, chance []float64, confidence float64) Interval {
	slices.Sort(values)
	off, tail := 0, 0.0
	for _, p := range chance {
		if tail += p; tail > (1-confidence)/2 {
			break
		}
		off++
	}
	n := len(values)
	estimate := (values[(n-1)/2] + values[n/2]) / 2
	if off == 0 {
		return unbounded(estimate)
	}
	return Interval{values[off-1], estimate, values[len(values)-off]}
}

// signedRanks returns the null distribution of Wilcoxon's statistic: the sum of the ranks 1..n, each included with
// probability 1/2.
func signedRanks(n int) []float64 {
	chance := []float64{1}
	for rank := 1; rank <= n; rank++ {
		next := make([]float64, len(chance)+rank)
		for sum, p := range chance {
			next[sum] += p / 2
			next[sum+rank] += p / 2
		}
		chance = next
	}
	return chance
}

// rankSums returns the null distribution of the Mann-Whitney U statistic for samples of sizes n and m. The recurrence
// conditions on which sample has the largest value.
func rankSums(n, m int) []float64 {
	rows := make([][]float64, m+1) // ways[j][u] for the current i
	for j := range rows {
		rows[j] = []float64{1}
	}
	for i := 1; i <= n; i++ {
		next := make([][]float64, m+1)
		next[0] = []float64{1}
		for j := 1; j <= m; j++ {
			share := float64(i) / float64(i+j)
			next[j] = make([]float64, i*j+1)
			for u, p := range next[j-1] {
				next[j][u+i] += p * (1 - share)
			}
			for u, p := range rows[j] {
				next[j][u] += p * share
			}
		}
		rows = next
	}
	return rows[m]
}
