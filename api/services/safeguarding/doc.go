// Package safeguarding is child protection information sharing: which
// children are looked after or have a protection plan, told to those who treat them
// unexpectedly, and who asked, told to the local authority (contract services.md,
// sections 0 and 4.2).
//
// Contract: [Serve] has the operations, which are joined to rules over values. A rule is given a
// record.Reader and the request; it returns a decision or an answer, or an error. No rule has a
// clock, a goroutine, a socket or state, and everything is safe for concurrent use. An
// error for the client is always an *fhir.Issue; any other error is a fault of what is
// stored or of the Reader. The leader stamps Mutation.Time.
//
// That the authority is told is not done here: an access makes an event, in the same
// mutation as its record, and Told says from the event who is to be told what.
package safeguarding
