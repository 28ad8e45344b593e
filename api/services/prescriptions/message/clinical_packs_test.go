package message

import (
	"testing"

	"vertebra/api/fhir"
)

// Each line is a pack of its item. Without the notification, an item has one empty pack, which shows the ordered
// product.
func TestPacksOfANotification(t *testing.T) {
	const item = "11111111-1111-4111-8111-000000000003"
	n, err := noticeOf(t, func(b *Bundle, lines []*fhir.Value) { morePacks(t, b, lines[0], 2) })
	if err != nil {
		t.Fatal(err)
	}
	names, amounts := map[string]bool{}, ""
	for _, p := range packsOf(n.Body).of(item) {
		names[NameUUID(p.name...)] = true
		amounts += " " + p.quantity.Get("value").Text
	}
	if len(names) != 3 || amounts != " 20 1 2" {
		t.Errorf("%d names, amounts%s", len(names), amounts)
	}
	ordered := fhir.Object("medicationCodeableConcept", fhir.Object("text", "Amoxicillin"), "quantity", 20)
	was := string(ordered.JSON())
	for _, body := range [][]byte{nil, []byte("{"), []byte("{}")} {
		known := packsOf(body).of(item)
		if len(known) != 1 || string(known[0].applyTo(ordered).JSON()) != was {
			t.Errorf("%q: %+v", body, known)
		}
	}
}
