// Package demographics is the demographics service: who a person is,
// how the person is read, found, changed and created. Behaviour is that of the
// public interface, to the letter of its error texts.
//
// The operations (service.go) take time and whatever is random, and have rules run. A rule is given a view of one
// shard and the request, and returns an answer, a decision or an error. It has no clock and no
// state, and is safe for concurrent use. An
// error for the client is always an *fhir.Issue; *people.SupersededError asks the caller
// to go on with another number; any other error is a fault of what is stored or
// of the view. The leader stamps Mutation.Time; everything else of a mutation is
// decided here.
package demographics
