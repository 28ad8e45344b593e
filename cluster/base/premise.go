package base

import "context"

// Premise is a request's reliance on this node's replica of the control group, while it is still open whether a pause of
// the machine has left that replica out of date. The request's proposals take the premise to their leaders, which
// decide without a further round trip.
//
// A context supplies it as the value for [PremiseKey]. It must be safe for concurrent use.
type Premise interface {
	// Index returns a visible index of the control group that all of the request's look-ups have seen, or 0 if it relies
	// on none.
	Index() uint64
	// Confirm is called if a leader could not vouch for the index. It waits until the look-ups have been checked in
	// another way, and returns an error if they were wrong.
	Confirm(ctx context.Context) error
	// NoteProposal records that a proposal of the request may be applied.
	NoteProposal()
}

// PremiseKey is the context key of a [Premise].
type PremiseKey struct{}
