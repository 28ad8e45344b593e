package recordview

import (
	"testing"

	"github.com/tidwall/gjson"
)

func TestAnImplantShowsItsNotesFirst(t *testing.T) {
	implant := readImplant(gjson.Parse(`{"note":[{"text":"Not safe for MRI"}],
		"contained":[{"resourceType":"Device","manufacturer":"Acme","note":[{"text":"Recalled"}]}]}`))
	if want := "Not safe for MRI. Recalled. Acme"; implant.Detail != want {
		t.Errorf("got %q, want %q", implant.Detail, want)
	}
}
