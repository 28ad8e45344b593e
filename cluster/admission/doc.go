// Package admission lets a node start only as many writes as its cores can run, so that reads and raft's heartbeats do
// not wait behind a flood of them. The other writes wait in a [Queue], where they cost nothing.
//
// Go gives goroutines no priorities, and cannot say whether a write waits for a core, a disk or another node. A queue
// therefore watches how long goroutines wait for a core. While they do not wait, its limit doubles every few
// milliseconds, so writes that wait for something else keep nobody out. While they do, it falls to a floor: a few
// writes for each core. The floor leaves room for syncs of about ten milliseconds. Behind a much slower disk, a flood
// completes fewer writes than the cores could run.
//
// A write that waits for another data centre gives up its place; see [Yield]. So does one that stalls. Both still
// count among the records in progress, which the queue also limits. A [Turnstile] comes before the queue, where even a
// rejection would cost too much.
//
// The package imports no other from this repository.
package admission
