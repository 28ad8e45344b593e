package index

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Phonetic codes are stored, and clients see scores, so both must stay as they were released. Each line has two names,
// most of them generated, and what release 0.5 returned: the codes of the first, and their similarity.
func TestCodesAndScoresAreAsReleased(t *testing.T) {
	text, err := os.ReadFile("testdata/released_names.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		fields := strings.Split(line, "\t")
		name, other := fields[0], fields[1]
		if got := fmt.Sprintf("%q", PhoneticCodes(name)); got != fields[2] {
			t.Errorf("the codes of %s are %s, want %s", name, got, fields[2])
		}
		var want float64
		_, err := fmt.Sscan(fields[3], &want)
		// The last bit may differ on processors that fuse a multiplication and an addition.
		if got := Similarity(Fold(name), Fold(other)); err != nil || max(got-want, want-got) > 1e-12 {
			t.Errorf("the similarity of %s and %s is %v, want %s", name, other, got, fields[3])
		}
	}
}
