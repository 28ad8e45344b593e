package message

import (
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

func TestTotalQuantity(t *testing.T) {
	for quantities, want := range map[string]string{
		`[{"value":2.50,"unit":"ml"}]`:                                 `[{"value":2.50,"unit":"ml"}]`,
		`[{"value":0.1,"unit":"g"},{"value":0.2,"unit":"g"}]`:          `[{"value":0.3,"unit":"g"}]`,
		`[{"value":1,"code":"1","unit":"tab"},{"value":2,"code":"1"}]`: `[{"value":3,"code":"1"}]`,
		`[{"value":1,"unit":"pack"},{"value":28,"unit":"tablet"}]`:     `[]`,
		`[{"value":1,"code":"g"},{"value":1,"code":"mg"}]`:             `[]`,
		`[{"value":1e308},{"value":1e308}]`:                            `[]`,
		`[{"value":1},{}]`:                                             `[]`,
		`[]`:                                                           `[]`,
	} {
		parsed, err := fhir.ParseJSON([]byte(quantities))
		var all []pack
		for _, quantity := range parsed.List() {
			all = append(all, pack{quantity: quantity})
		}
		if got := string(fhir.Array(totalQuantity(all)).JSON()); err != nil || got != want {
			t.Errorf("the total of %s is %s (%v), want %s", quantities, got, err, want)
		}
	}
}

// Without the mask, a dose that is taken when needed would read as a regular one.
func TestCodedDosageMasksConditions(t *testing.T) {
	got := codedDosage(gjson.Parse(`{"text":"Ann","asNeededCodeableConcept":{"text":"Ann"},
		"timing":{"repeat":{"when":["MORN","Ann"],"timeOfDay":["Ann"],"periodUnit":"Ann"}}}`)).JSON()
	want := `{"asNeededCodeableConcept":` + string(people.Masked().JSON()) + `,"timing":{"repeat":{"when":["MORN"]}}}`
	if string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
