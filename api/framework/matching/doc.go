// Package matching finds the person that a set of details describes: an NHS number, names, gender, birth date and
// postcode, any of which may be absent or slightly wrong. Death registrations, batch traces, submissions and the search
// for duplicates all use it.
//
// [Matcher.Match] tries three steps, and stops at the first that finds a person:
//
//  1. cross-check: the NHS number, confirmed by the birth date and not contradicted by the given name or gender
//  2. alphanumeric: the only person with exactly these details
//  3. algorithmic: the best result of a fuzzy search, if it is good enough and clearly ahead of the second
//
// A wrong match is far worse than none. Relatives share family names, addresses and parts of birth dates, and their
// numbers are easily swapped, so details that contradict an NHS number outweigh it.
//
// The [Index] only finds candidates. [Compare] then says of each detail whether it agrees, conflicts or is unknown, as
// a placeholder is. Each use applies its own threshold to that [Comparison]: the steps above, the stricter
// [Matcher.Confirm] and [Matcher.IsCertain], creates and the search for duplicates. All are in thresholds.go.
//
// The steps need the exact birth date or the NHS number. [IsNearMatch] and [IsSameBirth] find the records that they miss
// because one detail is wrong. Those are offered to users, and never matched.
//
// A record that is filed by its NHS number needs no match. [IsOwner] only decides whether its details rule that out.
//
// Everything is safe for concurrent use.
package matching
