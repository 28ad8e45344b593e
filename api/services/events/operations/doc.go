// Package operations has the operations of both services that tell others what happened: of messages, which clients know as
// NEMS, and of signals, which they know as MNS. Their rules are those of package events.
package operations
