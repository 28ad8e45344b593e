// Package preferences is the rules of the national data opt-out: whether a person's
// confidential data may be used for more than the person's own care. Behaviour is that
// of the public STU3 interface (contract services.md, sections 0 and 4.1).
//
// Contract: rules over values. A rule is given a Reader, a consistent view of one shard,
// and the request, with whatever is random as an argument; it returns an answer, a
// mutation and an answer, or an error. Nothing here has a clock, a goroutine, a socket
// or state, and everything is safe for concurrent use. An error for the client is always
// an *fhir.Issue; any other error is a fault of what is stored, of the Reader, or of the
// source of randomness. The leader stamps Mutation.Time.
//
// Uphold is the bulk check: it streams, and reads whether a person opted out through a
// function that it is given.
package preferences
