package message

import (
	"strconv"
	"strings"

	"vertebra/api/fhir"
)

// packs are what a notification says was handed over, by the id of the item. An item has several
// where it was made up from several packs.
type packs map[string][]pack

// pack is one line of a notification. That of a notification that is not kept any more is empty.
type pack struct {
	// name tells the packs of an item apart: the first has none.
	name                 []string
	medication           string
	quantity, directions *fhir.Value
}

func packsOf(notification []byte) packs {
	b, _ := ReadBundle(notification) // one that cannot be read has no lines
	all := packs{}
	for _, line := range b.resources("MedicationDispense") {
		item := strings.ToUpper(identifier(authorising(line), itemNumberSystem))
		p := pack{medication: nameOf(b.medication(line)), quantity: line.Get("quantity"), directions: line.Get("dosageInstruction")}
		if n := len(all[item]); n > 0 {
			p.name = []string{strconv.Itoa(n)}
		}
		all[item] = append(all[item], p)
	}
	return all
}

// of are the packs of an item; one of which nothing is known where the notification has none.
func (p packs) of(item string) []pack {
	if known := p[item]; len(known) > 0 {
		return known
	}
	return []pack{{}}
}

// on has a MedicationDispense say what was handed over, where it said what was ordered.
func (p pack) on(dispense *fhir.Value) *fhir.Value {
	if p.medication != "" {
		dispense.Get("medicationCodeableConcept").Set("text", fhir.NewString(p.medication))
	}
	if p.quantity != nil {
		dispense.Set("quantity", p.quantity)
	}
	if p.directions != nil {
		dispense.Set("dosageInstruction", p.directions)
	}
	return dispense
}
