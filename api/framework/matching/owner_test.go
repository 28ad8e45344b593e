package matching

import (
	"strings"
	"testing"
)

func TestWeakEvidenceConfirmsNoStranger(t *testing.T) {
	person := func(text string) Details {
		words := strings.Fields(text)
		given, family, birth := words[:len(words)-2], words[len(words)-2], words[len(words)-1]
		return Details{Names: []Name{NewName(family, given)}, Birth: birth}
	}
	current := person("Gary Paul Imms 1964-08-19")
	known := current.identity()
	known.Families, known.Givens = append(known.Families, "Kilo"), append(known.Givens, "Oscar")
	known.Births = append(known.Births, "1960-01-01", "1964-03-02")
	for sent, want := range map[string]bool{
		"Oscar Kilo 1960-01-01":      true, // the temporary identity itself
		"Unknown Unknown 1960-01-01": true,
		"Gary Imms 1960-01-01":       true,
		"Susan Brown 1960-01-01":     false,
		"Susan Brown 1960":           false,
		"Susan Imms 1960-01-01":      false,
		"Oscar Brown 1960-01-01":     false,
		"Oscar Brown 2011-10-22":     false,
		"Gaz Brown 1964-03-02":       true, // a date that was once recorded by mistake
		"G Imms 2011-10-22":          true,
		"Paul Imms 2011-10-22":       true,
		"G Singh 2011-10-22":         false,
		"Paul Taylor 2011-10-22":     false,
	} {
		if got := IsOwner(person(sent), current, known); got != want {
			t.Errorf("%s: %t", sent, got)
		}
	}
}
