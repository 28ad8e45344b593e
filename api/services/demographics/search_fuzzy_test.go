package demographics

import (
	"strings"
	"testing"
)

// TestHundredsOfGivenNames checks that a fuzzy search compares only maxGivenWords names.
func TestHundredsOfGivenNames(t *testing.T) {
	words := givenWords([]string{"anne marie", strings.Repeat("j ", 50), strings.Repeat("k ", 50)})
	if len(words) != maxGivenWords || words[0].plain != "anne" || words[1].plain != "marie" || words[maxGivenWords-1].plain != "j" {
		t.Errorf("%d words: %v", len(words), words)
	}
}
