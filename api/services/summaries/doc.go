// Package summaries is the summary care record service: the one summary of a person that a paramedic reads first, who may see
// it, and the privacy alerts about it. Behaviour is that of the public interface (contract services.md, sections 0 and 1), to
// the letter of its texts.
//
// The operations (service.go) take whatever is random, and run rules. A rule is a pure function of a view of one shard and the
// request, and returns an answer, a decision or an error. ParseUpload, ParsePermission and ParseAlert check what can be said of
// a body by itself, before anybody's records are read: validation comes before consent. An error for the client is always an
// *fhir.Issue; any other error is a fault of what is stored or of the view.
package summaries
