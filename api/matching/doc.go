// Package matching finds the person that a set of details means: an NHS number, names, gender, birth date and postcode, any of
// them absent or slightly wrong (contract deaths-and-data-quality.md, section 1). Registered deaths, the batch trace and the
// search for duplicates all use it.
//
// [Matcher.Match] tries three steps, and the first that finds a person ends it:
//
//  1. cross-check: the NHS number, confirmed by the birth date
//  2. alphanumeric: the only person with exactly these details
//  3. algorithmic: the best of a fuzzy search, if it is good enough and clearly ahead of the second
//
// A wrong match is far worse than none, so every doubt ends in an outcome other than [Matched].
//
// The package decides; it compares no names. That is left to the [Index], which is the search of demographics, so a name
// that a trace finds is found here. Everything is safe for concurrent use.
package matching
