package clinical

import (
	"testing"

	"vertebra/api/fhir"
)

func parsed(t *testing.T, text string) *fhir.Value {
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestADoseKeepsItsCodedLimits(t *testing.T) {
	order := parsed(t, `{"dosageInstruction":[{"text":"5 ml every 4 hours","asNeededCodeableConcept":{"text":"pain"},
		"route":{"text":"via PEG"},"maxDosePerPeriod":{"numerator":{"value":20,"unit":"ml"},"denominator":{"value":24,"unit":"h"}}}]}`)
	got := readProduct(order, nil).Doses[0].Conditions
	if want := "only as needed: pain; route: via PEG; at most 20 ml in 24 h"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachReactionKeepsItsSeverity(t *testing.T) {
	got := readAllergy(parsed(t, `{"code":{"text":"Amoxicillin"},"onsetString":"since childhood","reaction":[
		{"manifestation":[{"text":"Rash"}],"severity":"mild"},{"manifestation":[{"text":"Wheeze"}],"severity":"severe"}]}`)).Line
	if want := "Amoxicillin (reaction 1 [Rash, mild], reaction 2 [Wheeze, severe], onset: since childhood)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
