// Package job runs long work in bounded time slices that survive the loss of a node.
//
// A slice loads a [Checkpoint], takes steps until its time is up ([Run]), and saves the checkpoint together with the
// results. Two nodes may run the same slice. Only one can save it, and the other gets [ErrSuperseded], so any effect
// outside that transaction must be idempotent. A service.Task or a service.Inbox starts the next slice.
package job
