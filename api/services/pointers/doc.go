// Package pointers is the record locator: which records about a person exist elsewhere, and where. Producers keep pointers
// (DocumentReference) to what they hold; consumers find those of the types that they may see. Behaviour is that of the public
// interface, to the letter of its error texts; where the public one leaks or fails, DESIGN.md says what this one does instead.
//
// The operations (service.go) take the time and whatever is random, and run rules. A rule is a pure function of a view of one
// shard and the request. What takes more than one decision is a Procedure: a state machine that says which decision comes
// next and is told its outcome, so that it runs over a cluster and in a simulation alike. Values are safe for concurrent use,
// a Procedure is used by one goroutine.
//
// An error for the client is a *Refusal, one or more issues of one OperationOutcome; any other error is a fault of what is
// stored or of the view.
package pointers
