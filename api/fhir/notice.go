package fhir

import "strings"

// The notices that stand in for a text that the reader may not see.
const (
	// ReviewNoticeStart, a reference and ReviewNoticeEnd replace a text of a patient who has received a new identity.
	ReviewNoticeStart, ReviewNoticeEnd = "Withheld until the back office has reviewed it (reference ", ")"
	// ReviewReferenceLength is the length of that reference.
	ReviewReferenceLength = 16
	// ShortReviewNotice replaces such a notice if there is no room for it.
	ShortReviewNotice = "Withheld"
)

// IsReviewNotice reports whether text only stands in for one that awaits review.
func IsReviewNotice(text string) bool {
	rest, starts := strings.CutPrefix(text, ReviewNoticeStart)
	reference, ends := strings.CutSuffix(rest, ReviewNoticeEnd)
	isFull := starts && ends && len(reference) == ReviewReferenceLength
	return isFull || text == ShortReviewNotice
}
