// Package deidentify turns what identifies a person into pseudonyms and, for whoever
// may, back (contract services.md, section 5).
//
// A pseudonym is made by a deterministic, keyed transform (AES-SIV, RFC 5297) whose key
// belongs to one domain, a release or agreement, and whose associated data are the
// domain, the type and the version of the key. So equal values of one type are equal in
// one domain, nothing joins two domains without both keys, and a pseudonym that was not
// made here, or for another domain or type, does not open.
//
// Contract: rules over values. Nothing here has a clock, a goroutine, a socket or state,
// and everything is safe for concurrent use. Keys come from the caller, who keeps them in
// the control group; they are in no error and no text. An error for the client is always
// an *fhir.Issue; any other error is a fault of what is stored or of the Reader.
package deidentify
