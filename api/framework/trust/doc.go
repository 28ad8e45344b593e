// Package trust decides whether a certificate is trusted. It reads no file and no clock: a [Store] is one version of a
// file of certificate authorities (CAs) and a file of their revocation lists (CRLs), and a [Memory] has what earlier
// versions said.
//
// [State.Judge] applies these rules to a prescriber's card, in this order:
//
//  1. A card is revoked if any list that was ever read revokes it, or a CA on each of its paths. A suspension counts
//     until a later list lacks it, and for good if the card expired before that list was issued. See [Suspension].
//  2. A card is unknown unless a CA in the file has signed it, and was valid then.
//  3. A card does not count outside its own validity, because a list omits expired certificates.
//  4. A card is unknown unless the file has lists that cover it for every reason, and likewise each CA on a path to the
//     top of the file (RFC 5280, section 6.3.3).
//
// The difference between the two negative verdicts matters to a caller: an operator can cure an unknown card by
// installing a file, so nothing may be stored about it.
//
// Connections need no CRL, so only the revocations apply to them; see [Store.TrustsChain]. A [History] keeps their
// lists from disappearing, and every list from being replaced by an older one.
//
// All types are safe for concurrent use, because they do not change after their construction.
package trust
