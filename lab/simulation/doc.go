// Package simulation runs whole clusters, with their real code, in one process and in simulated time.
//
//   - The clock is that of a testing/synctest bubble, which advances when every goroutine is blocked.
//   - The network and the stores' disks are simulated. Only the search index and the backup archive use a real,
//     temporary directory.
//   - Every interaction between machines is an event on a bus. The bus delivers one event at a time, in an order
//     derived from the seed, and only when nothing else can run.
//   - A seed determines a plan: the cluster's shape and the schedule of faults. Two runs of one plan may still differ,
//     because Go's scheduler and raft's timeouts have their own randomness.
//   - Clients record a history of their responses. It is checked after the run, and can be checked again from a file.
//
// Package simnet provides the bus, the network and the clocks. Everything else is in test files, because only a test
// can start a bubble. See docs/development/simulation.md for the commands.
package simulation
