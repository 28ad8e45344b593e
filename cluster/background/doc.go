// Package background schedules the work that no request waits for, so that it leaves most of a node's CPU to requests.
//
// A node has one Scheduler. While requests arrive, all background work shares a fixed part of the cores, divided
// among the kinds of work that want it. While none arrive, it may use all cores. Requests never wait for the
// scheduler.
//
// Work reports its cost in one of five ways:
//
//   - Work whose cost depends on the data runs as a [Job]. It waits for a core, and pays in full for the time that it
//     computes. Use this unless another way clearly fits.
//   - A loop of short steps that only compute uses a Worker, which measures the time between its calls.
//   - Work that has measured itself, or whose items all cost about the same, calls Spend.
//   - Work that is measured in bytes calls WaitBytes, which also enforces the node's copy rate.
//   - Work that must not wait, such as applying the log, calls Charge. This leaves less for the other kinds.
//
// Workers sleep instead of yielding, because Go polls the network promptly only when a processor is idle.
//
// The package imports only package pacing from this repository, so services may use it.
package background
