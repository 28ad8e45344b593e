package textlines

import (
	"testing"

	"golang.org/x/text/encoding/charmap"
)

func TestIsEncodedTwice(t *testing.T) {
	for _, name := range []string{
		"O’Neill", "Simões", "JOÃO", "Siân", "Ângela", "Åsa", "Wałęsa", "Ștefan", "Nguyễn", "JOSÉ’S", "Tomášů", "VÄŽA",
		"Weiß", "Иван", "Νίκος", "王明", "Zoe\u0308",
	} {
		if IsEncodedTwice(name) {
			t.Errorf("%s is rejected", name)
		}
		for _, wrong := range []*charmap.Charmap{charmap.Windows1252, charmap.ISO8859_1} {
			if twice, _ := wrong.NewDecoder().String(name); !IsEncodedTwice(twice) {
				t.Errorf("%q is accepted", twice)
			}
		}
	}
}
