package message

import (
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// The changes that a release makes do not invalidate a signature. Any other change does, as does a guessed address.
func TestCopyIsVerifiedAgainstOriginal(t *testing.T) {
	signed := newSigner(t, nil).sign(t, algorithms[0], fixture(t, "order.json"))
	cut := func(order []byte) []byte {
		root := tree(t, order)
		b := &Bundle{root: root}
		b.resource("Patient").Delete("address")
		at(b.resource("Provenance"), "signature").Delete("data")
		return root.JSON()
	}
	given := func(order []byte) string {
		p := &prescriptions.Prescription{Course: prescriptions.Acute}
		for _, r := range (&Bundle{root: tree(t, order)}).resources("MedicationRequest") {
			p.Items = append(p.Items, prescriptions.Item{ID: strings.ToUpper(identifier(r, itemNumberSystem))})
		}
		items := make([]prescriptions.ItemStatus, len(p.Items))
		for i := range items {
			items[i] = prescriptions.ItemWithDispenser
		}
		return string(releasedOrder("1", &prescriptions.Result{Prescription: p, Body: order, Items: items}).JSON())
	}
	stored := func(signed, disclosed []byte) Originals {
		return func(prescriptions.ID) (Original, error) { return Original{Signed: signed, Disclosed: disclosed}, nil }
	}
	broken := tree(t, signed)
	(&Bundle{root: broken}).resource("MedicationRequest").Set("authoredOn", fhir.NewString("2020-01-01"))
	guessed := tree(t, []byte(given(cut(signed))))
	(&Bundle{root: guessed}).resource("Patient").Set("address", (&Bundle{root: tree(t, signed)}).resource("Patient").Get("address"))
	restricted := stored(signed, cut(signed))
	for name, c := range map[string]struct {
		copy      string
		originals Originals
		holds     bool
	}{
		"a whole copy":                    {given(signed), stored(signed, signed), true},
		"one without the address":         {given(cut(signed)), restricted, true},
		"of an altered original":          {given(cut(broken.JSON())), stored(broken.JSON(), cut(broken.JSON())), false},
		"with another medicine":           {strings.Replace(given(cut(signed)), "Amoxicillin", "Morphine", 1), restricted, false},
		"with the address that was tried": {string(guessed.JSON()), restricted, false},
	} {
		resp, err := Signatures{Verified: true}.Verification([]byte(c.copy), c.originals)
		if holds := err == nil && strings.Contains(string(resp), "informational"); holds != c.holds {
			t.Errorf("%s: %s %v", name, resp, err)
		}
	}
}
