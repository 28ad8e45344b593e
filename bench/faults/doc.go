// Package faults is the fault injection harness. It runs a cluster of real processes, breaks the processes, their disks
// and the links between them, and checks the responses that clients received.
//
//   - [Run] starts `vertebra serve` processes on loopback, with clients at every node, and injects a schedule of faults
//     drawn from a seed. The seed determines the schedule, but not how the processes react.
//   - Each patient is a register whose value is the family name and whose version is the ETag. Responses form one
//     history per patient, in monotonic time. Porcupine checks linearizable operations against the register. Bounded
//     reads are checked against their bound, and reads at a position against that position's version.
//   - A write without a response is retried with the same request ID, through any node. If it never gets one, it stays
//     open: it may take effect at any later time, or never.
//   - A run is void if its load is below the minimum, or if a history cannot be checked in time.
//   - An unexpected exit of a node is a finding.
//
// Package scenarios builds on [Lab], [Client], [Workload] and [Traffic] to test and measure particular features.
//
// Reports contain no NHS numbers, and all names are synthetic.
package faults
