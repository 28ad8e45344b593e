// Package health measures the faults of nodes that still respond: cut and slow links ([Links]), narrow links
// ([Bandwidths]), voters that do not store what they are sent ([Lags]), and hung disks ([DiskProbe]). [CatchUp] keeps a
// restarted node from being ready while it is behind. [SlowDetector] and [DiskThresholds] decide whether this node is
// too slow, or too short of space, to lead. [Steadiness] decides which of its peers are unsteady.
//
// Package control drives these parts and exchanges their reports. Package placement draws the conclusions.
package health
