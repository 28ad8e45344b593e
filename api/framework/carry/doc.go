// Package carry rewrites a patient's records for a new identity, after an adoption or a change of gender.
//
// The records are copied to the new NHS number, and the former identity is removed from the copies. No read, search,
// event or export therefore needs a rule for new identities: the data under the new number has nothing to disclose.
//
// A copy shares no identifier with its original, because a search by that identifier would lead from one identity to the
// other. Free text can describe the former identity in ways that no rule recognises, so it is replaced with a notice
// until the back office has reviewed it: see [Withheld] and [Release].
package carry
