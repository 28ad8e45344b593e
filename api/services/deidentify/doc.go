// Package deidentify converts identifiers to pseudonyms and, for authorised callers, back.
// docs/services/de-identification.md describes the API.
//
// A pseudonym is the key version followed by the AES-SIV (RFC 5297) encryption of the normalised and padded value, in
// base64url. The associated data are the domain, the type and the key version. Equal values therefore have equal
// pseudonyms within a domain, two domains cannot be linked without both keys, and a forged pseudonym fails to decrypt.
// Unlike an HMAC, this needs no lookup table.
//
// Keys are stored in the control group, survive a sandbox reset, and never appear in logs, errors or responses. A
// rotation adds a key, and older pseudonyms still decrypt. Each re-identification is recorded before its response.
//
// A merged NHS number keeps its own pseudonym. Using the surviving number's would change earlier results, and decrypt
// to a different value from the one that was sent.
package deidentify
