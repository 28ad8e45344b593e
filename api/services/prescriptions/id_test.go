package prescriptions

import (
	"errors"
	"strings"
	"testing"
)

// idVectors are valid IDs, including one whose check character is a plus sign.
var idVectors = []string{"24F5DA-A83008-7EFE6Z", "CDF34E-A99968-4FF3BQ", "A0548B-A99968-451485", "FB6EC1-A83008-DC0346", "992410-A83008-0136B+"}

func TestValidIDs(t *testing.T) {
	for _, text := range idVectors {
		for _, as := range []string{text, strings.ToLower(text)} {
			id, err := ParseID(as)
			if err != nil || id.String() != text || id.Key() != text[:19] {
				t.Errorf("ParseID(%q) = %q, %v; key %q", as, id, err, id.Key())
			}
		}
	}
}

func TestAnotherCheckCharacterIsRefused(t *testing.T) {
	for _, text := range idVectors {
		right := 0
		for i := range checkAlphabet {
			_, err := ParseID(text[:19] + checkAlphabet[i:i+1])
			if err == nil {
				right++
			} else if !errors.Is(err, ErrIDCheck) {
				t.Errorf("%q with %q: %v", text, checkAlphabet[i], err)
			}
		}
		if right != 1 {
			t.Errorf("%d check characters are right for %q", right, text[:19])
		}
	}
}

func TestMalformedIDs(t *testing.T) {
	for _, text := range []string{
		"", "24F5DA", "24F5DA-A83008-7EFE6", "24F5DA-A83008-7EFE6ZZ", "24F5DAA-83008-7EFE6Z", "G4F5DA-A83008-7EFE6Z",
		"24F5DA-A83008-7EFG6Z", "24F5DA_A83008-7EFE6Z", "24F5DA-A8300+-7EFE6Z", "24F5DA-A83008-7EFE6*", "ſ4F5DA-A83008-7EFE6",
		"24F5DA-ııı008-7EF", "24F5DA-ı83008-7EFE6Z",
	} {
		if id, err := ParseID(text); !errors.Is(err, ErrIDFormat) {
			t.Errorf("ParseID(%q) = %q, %v", text, id, err)
		}
	}
}
