// Package mailboxes is the rules of message exchange between organisations: a mailbox
// is sent messages, lists what waits, downloads it and acknowledges it; who sent a
// message can follow it and is told by a report when nobody fetched it.
//
// Everything in a mailbox is of one subject or of its slot, and so in one shard: that a
// message has arrived, its place in the inbox and the event of it are one mutation.
// Content over MaxInline is kept in pieces, written beforehand and invisible until the
// last chunk is there; see DESIGN.md.
//
// The package imports neither the cluster nor net/http: it is rules over values. They
// have no clock and no randomness of their own, are safe for concurrent use, and
// refuse with *Issue.
package mailboxes
