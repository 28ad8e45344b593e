// Package phonetic encodes names by their sound, with Soundex and Lawrence Philips's Double Metaphone.
//
// The codes are stored in postings and in the search index, so the result for a name must never change. Where a rule
// departs from the published algorithm, its comment says so, and the rule must stay.
//
// Both functions take a word that consists of the letters A to Z.
package phonetic
