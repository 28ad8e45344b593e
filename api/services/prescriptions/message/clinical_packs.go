package message

import (
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// packs holds the lines of a notification by item ID. An item can be made up from several packs.
type packs map[string][]pack

// pack is one line of a notification.
type pack struct {
	// name distinguishes the packs of an item. It is nil for the first.
	name                 []string
	medication           string
	quantity, directions *fhir.Value
	handedOver           time.Time
}

func packsOf(notification []byte) packs {
	b, _ := ReadBundle(notification) // a missing notification has no lines
	all := packs{}
	for _, line := range b.resources("MedicationDispense") {
		item := strings.ToUpper(identifier(authorising(line), itemNumberSystem))
		p := pack{medication: nameOf(b.medication(line)), quantity: line.Get("quantity"), directions: line.Get("dosageInstruction")}
		p.handedOver, _ = parseTime(line.Get("whenHandedOver"))
		if n := len(all[item]); n > 0 {
			p.name = []string{strconv.Itoa(n)}
		}
		all[item] = append(all[item], p)
	}
	return all
}

// of returns the packs of an item, or one empty pack if there are none.
func (p packs) of(item string) []pack {
	if known := p[item]; len(known) > 0 {
		return known
	}
	return []pack{{}}
}

// applyTo replaces the ordered product, quantity and dosage in a MedicationDispense with the dispensed ones.
func (p pack) applyTo(dispense *fhir.Value) *fhir.Value {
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
