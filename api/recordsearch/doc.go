// Package recordsearch finds words in all that is held about one person, for healthcare workers.
//
// It has no index: a person has few records. Each service reads its own as it would answer them to the caller (service.Section),
// what the person conceals is taken out, and only then are the words looked for. So no record is found by a detail that the
// caller may not see. A section that is refused to the caller is named in the answer, so that "not found" never hides "not searched".
package recordsearch
