// Package outcome defines the result file of a benchmark run. It holds the settings and enough raw data for later
// analysis.
//
//   - A [Run] has one phase per measured interval. Warm-ups appear only in the timeline.
//   - Operations are counted per client data centre, so that one centre's problems are not averaged away.
//   - Latencies are complete HdrHistograms, which can be merged. In an open loop they count from the scheduled start.
//   - Only correct responses have a latency. Failures are counted by kind.
//   - [Run.Assess] decides whether a run passed, from the file's contents alone.
//   - Several generators write one file each, and [Merge] combines them.
//   - The file contains no patient identifiers.
//
// [ReadFile] rejects any version other than [Format].
package outcome
