package message

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// packs holds the lines of a notification by item ID. An item can be made up from several packs.
type packs map[string][]pack

// pack is one line of a notification.
type pack struct {
	// name distinguishes the packs of an item. It is nil for the first.
	name                 []string
	code, medication     string
	quantity, directions *fhir.Value
	handedOver           time.Time
}

func packsOf(notification []byte) packs {
	b, _ := ReadBundle(notification) // a missing notification has no lines
	all := packs{}
	for _, line := range b.resources("MedicationDispense") {
		item := strings.ToUpper(identifier(authorising(line), itemNumberSystem))
		p := pack{medication: nameOf(b.medication(line)), quantity: line.Get("quantity"), directions: line.Get("dosageInstruction")}
		p.code = b.packOf(line).Code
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

// byProduct groups an item's packs by product, in the order of their first lines. It leaves out the packs with a
// quantity of zero, unless there are no others.
func byProduct(all []pack) (products [][]pack) {
	anySupplied := slices.ContainsFunc(all, func(p pack) bool { return !isZero(p.quantity) })
	for _, p := range all {
		at := slices.IndexFunc(products, func(others []pack) bool { return others[0].product() == p.product() })
		switch {
		case anySupplied && isZero(p.quantity):
		case at < 0:
			products = append(products, []pack{p})
		default:
			products[at] = append(products[at], p)
		}
	}
	return products
}

// product identifies the pack's product, by name if it has no code.
func (p pack) product() string { return cmp.Or(p.code, p.medication) }

// medicine returns the pack's product as a CodeableConcept. It defaults to the ordered one.
func (p pack) medicine(ordered prescriptions.Item) *fhir.Value {
	switch p.product() {
	case "", ordered.Code, ordered.Medication:
		return exportedMedicine(ordered.Code, cmp.Or(p.medication, ordered.Medication))
	}
	return exportedMedicine(p.code, p.medication)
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
