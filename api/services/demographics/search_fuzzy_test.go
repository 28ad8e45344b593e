package demographics

import (
	"strings"
	"testing"
)

// TestHundredsOfGivenNames: the first of them are compared, since a fuzzy search compares each with every name of each
// candidate.
func TestHundredsOfGivenNames(t *testing.T) {
	words := givenWords([]string{"anne marie", strings.Repeat("j ", 50), strings.Repeat("k ", 50)})
	if len(words) != maxGivenWords || words[0].plain != "anne" || words[1].plain != "marie" || words[maxGivenWords-1].plain != "j" {
		t.Errorf("%d words: %v", len(words), words)
	}
}
