// Package simulation runs whole clusters, with their real code, in one process and in simulated time.
//
// The contract:
//
//   - The clock is that of a testing/synctest bubble: it goes on when no goroutine has anything to do.
//   - Machines reach each other over a simulated network, and their stores are on simulated disks. Nothing leaves the
//     process but the files of the search index, which are in a temporary folder.
//   - All that happens between machines is an event of the bus. It releases one at a time, in an order that follows from
//     the seed, and only when nothing else can run.
//   - A seed gives a plan: the cluster's shape and the schedule of faults. A plan repeats exactly. What the nodes make of it
//     may differ, since Go's scheduler and raft's timeouts draw numbers of their own.
//   - Clients keep a history of what they were told. It is judged after the run, and can be judged again from a file.
//
// Package simnet provides the bus, the network and the clocks. Everything else is in test files, because only a test can
// start a bubble. docs/simulation.md has the commands.
package simulation
