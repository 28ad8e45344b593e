// Package verdict decides whether one build is faster or slower than another, or whether the data is inconclusive.
//
// It compares turns, short intervals in which one build ran, by server CPU time per operation and by median latency.
// Builds differ by a ratio, so it works on logarithms.
//
//   - It uses rank tests. A shared machine produces large, one-sided outliers, which distort a mean but not ranks. The
//     only assumption is that both builds see the same noise. A bootstrap gives intervals that are too narrow with so
//     few turns.
//   - Paired turns use the Wilcoxon signed-rank test, which cancels slow drift. Others use the weaker Mann-Whitney
//     test.
//   - It reports the Hodges-Lehmann estimate with an exact confidence interval. With too few turns the interval is
//     unbounded.
//   - A difference is significant if the interval excludes a ratio of 1 and the estimate reaches [Rule.MinDifference]. Even two
//     processes of one build differ slightly, because of memory layout.
package verdict
