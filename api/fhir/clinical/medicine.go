package clinical

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

// medicineMonths is how long an order or a supply keeps a medicine current.
const medicineMonths = 12

// Medicine is a prescribed item, with what has happened to it since.
type Medicine struct {
	Order *fhir.Value
	// Product is the item as it was ordered.
	Product
	// Current is set if the patient may be taking it.
	Current bool
	// Warnings qualify an order without changing its status.
	Warnings []string
	// Notes has the prescriber's remarks on the order.
	Notes []string
	// Supplies has each handing over, oldest first.
	Supplies []Supply
}

// Supply is one handing over of an item.
type Supply struct {
	When, Pharmacy string
	Products       []Product
	// Substituted is set if a product is not the ordered one, and Recent if the supply keeps the medicine current.
	Substituted, Recent bool
	at                  time.Time
}

// Product is the medicine, quantity and directions of an order or a supply.
type Product struct {
	Name, Quantity string
	// Doses are in the order of their sequence numbers.
	Doses []Dose
	// Withheld is set if a notice has replaced any part of the directions.
	Withheld bool
}

// Dose is the sender's words for one dosage. No amount or timing is derived from coded doses.
type Dose struct {
	// Text starts with "then" if the dose follows the previous one. Together is set if both apply at once.
	Text     string
	Together bool
	// Conditions has the coded limits, which the words may omit: when the dose is needed, its route and its maximum.
	Conditions string
}

// Supplies holds a record's MedicationDispenses by the reference to their order.
type Supplies map[string][]*fhir.Value

// SuppliesByOrder indexes MedicationDispenses.
func SuppliesByOrder(dispenses []*fhir.Value) Supplies {
	all := Supplies{}
	for _, dispense := range dispenses {
		order := dispense.Get("authorizingPrescription").At(0).Get("reference").Str()
		all[order] = append(all[order], dispense)
	}
	return all
}

// IsDeduction reports whether a national reason for cancelling a prescription only says that the patient has left the
// practice, and so is no decision to stop the medicine.
func IsDeduction(reason string) bool { return reason == "0008" || reason == "0009" }

// ReadMedicine describes a MedicationRequest as of a time. A date that cannot be read counts as recent.
func ReadMedicine(order *fhir.Value, supplies Supplies, now time.Time) Medicine {
	since := calendar.AddMonths(now, -medicineMonths)
	m := Medicine{Order: order, Product: readProduct(order, order.Get("dispenseRequest").Get("quantity")),
		Warnings: orderWarnings(order)}
	for _, note := range order.Get("note").List() {
		m.Notes = append(m.Notes, note.Get("text").Str())
	}
	for _, dispense := range supplies["MedicationRequest/"+order.Get("id").Str()] {
		m.addSupply(dispense, since)
	}
	supplied := slices.ContainsFunc(m.Supplies, func(s Supply) bool { return s.Recent })
	switch order.Get("status").Str() {
	case "cancelled":
		m.Current = supplied && IsDeduction(firstCode(order.Get("statusReason")))
	case "stopped": // expired or not dispensed
		m.Current = supplied
	default:
		m.Current = supplied || !calendar.HasEnded(order.Get("authoredOn").Str(), since)
	}
	return m
}

func orderWarnings(order *fhir.Value) (warnings []string) {
	for _, extension := range order.Get("extension").List() {
		for _, part := range extension.Get("extension").List() {
			if part.Get("url").Str() == "lineItemPendingCancellation" && literal(part.Get("valueBoolean")) == "true" {
				warnings = append(warnings, "Cancellation was requested")
			}
		}
	}
	if literal(order.Get("doNotPerform")) == "true" {
		warnings = append(warnings, "Marked as not to be given")
	}
	return warnings
}

// addSupply adds a MedicationDispense to the supply of its time.
func (m *Medicine) addSupply(dispense *fhir.Value, since time.Time) {
	when, pharmacy := dispense.Get("whenHandedOver").Str(), dispense.Get("performer").At(0).Get("actor")
	span, _ := calendar.Parse(when)
	i, found := slices.BinarySearchFunc(m.Supplies, span.Start, func(s Supply, t time.Time) int { return s.at.Compare(t) })
	if !found {
		m.Supplies = slices.Insert(m.Supplies, i, Supply{When: when, at: span.Start, Recent: !calendar.HasEnded(when, since),
			Pharmacy: cmp.Or(pharmacy.Get("display").Str(), pharmacy.Get("identifier").Get("value").Str())})
	}
	const product = "medicationCodeableConcept"
	s := &m.Supplies[i]
	s.Products = append(s.Products, readProduct(dispense, dispense.Get("quantity")))
	s.Substituted = s.Substituted || firstCode(dispense.Get(product)) != firstCode(m.Order.Get(product))
}

// LastSupply returns the latest supply, or the zero value.
func (m Medicine) LastSupply() Supply {
	if len(m.Supplies) == 0 {
		return Supply{}
	}
	return m.Supplies[len(m.Supplies)-1]
}

// Text returns the ordered product and its directions.
func (m Medicine) Text() string { return m.withDirections(m.Name) }

// Text returns the products with their quantities and directions.
func (s Supply) Text() string {
	var texts []string
	for _, p := range s.Products {
		name := p.Name
		if p.Quantity != "" {
			name += " (quantity " + p.Quantity + ")"
		}
		texts = append(texts, p.withDirections(name))
	}
	return strings.Join(texts, ", and ")
}

func (p Product) withDirections(name string) string {
	parts := []string{name}
	for _, dose := range p.Doses {
		parts = append(parts, dose.Text)
	}
	return strings.Join(parts, "; ")
}

func readProduct(resource, quantity *fhir.Value) Product {
	p := Product{Name: Describe(resource.Get("medicationCodeableConcept")), Quantity: amount(quantity)}
	dosages := slices.Clone(resource.Get("dosageInstruction").List())
	slices.SortStableFunc(dosages, func(a, b *fhir.Value) int { return cmp.Compare(sequence(a), sequence(b)) })
	for i, dosage := range dosages {
		parts := []string{cmp.Or(dosage.Get("text").Str(), "not given in words: see the prescription")}
		for _, instruction := range dosage.Get("additionalInstruction").List() {
			if nameOf(instruction) != "" || !fhir.IsReviewNotice(parts[0]) {
				parts = append(parts, Describe(instruction))
			}
		}
		parts = append(parts, dosage.Get("patientInstruction").Str())
		p.Withheld = p.Withheld || slices.ContainsFunc(parts, fhir.IsReviewNotice)
		dose := Dose{Text: join("; ", parts), Together: i > 0 && sequence(dosages[i-1]) == sequence(dosage)}
		dose.Conditions = conditionsOf(dosage)
		if i > 0 && !dose.Together {
			dose.Text = "then " + dose.Text
		}
		p.Doses = append(p.Doses, dose)
	}
	return p
}

// conditionsOf returns the Dose.Conditions of a dosage.
func conditionsOf(dosage *fhir.Value) string {
	var all []string
	if reason := dosage.Get("asNeededCodeableConcept"); reason != nil {
		all = append(all, "only as needed: "+Describe(reason))
	} else if literal(dosage.Get("asNeededBoolean")) == "true" {
		all = append(all, "only as needed")
	}
	if route := dosage.Get("route"); route != nil {
		all = append(all, "route: "+Describe(route))
	}
	period := dosage.Get("maxDosePerPeriod")
	for _, limit := range [...]struct{ most, scope string }{
		{amount(dosage.Get("maxDosePerAdministration")), "at a time"},
		{amount(period.Get("numerator")), "in " + amount(period.Get("denominator"))},
		{amount(dosage.Get("maxDosePerLifetime")), "in a lifetime"},
	} {
		if limit.most != "" {
			all = append(all, "at most "+limit.most+" "+limit.scope)
		}
	}
	return strings.Join(all, "; ")
}

// sequence returns the sequence number of a dosage, or 0.
func sequence(dosage *fhir.Value) float64 {
	n, _ := strconv.ParseFloat(literal(dosage.Get("sequence")), 64)
	return n
}

// amount returns a quantity with its digits and unit as they were sent, or "".
func amount(quantity *fhir.Value) string {
	if quantity.Get("value") == nil {
		return ""
	}
	unit := quantity.Get("unit").Str()
	if code := quantity.Get("code").Str(); unit == "" && code != "" {
		unit = "(unit code " + code + ")" // a bare SNOMED CT code would read as a second number
	}
	return join(" ", []string{literal(quantity.Get("value")), unit})
}

// literal returns a number or a boolean as it was written, or "".
func literal(v *fhir.Value) string {
	if v == nil {
		return ""
	}
	return v.Text
}
