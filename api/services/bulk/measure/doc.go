// Package measure has the rules of clinical audits that need no storage: it parses a Measure and its period, tallies
// patients by practice, and writes a MeasureReport in which small numbers are protected. Package bulk runs the job.
//
// A [Tally] holds true counts, which no client may see. [Report.Write] is the only function that prepares them for one:
// it adds noise, and then rounds.
package measure
