package validate

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// meaning applies the rules that go beyond structure to a well-formed value v of the element e, whose type is t.
func (w *walker) meaning(e *schema.Element, t *schema.Type, v *fhir.Value) {
	switch t.Name {
	case "Period":
		if start, end := v.Get("start").Str(), v.Get("end").Str(); start != "" && end != "" && endsBeforeStart(start, end) {
			w.invalid(BadDate, "must not end before it starts")
		}
	case "Quantity", "Duration":
		if isAmount(e.Name) && Sign(v.Get("value")) < 0 {
			w.report(NegativeAmount, "value", false, "must not be negative")
		}
	case "Reference":
		w.reference(e, v.Get("reference").Str())
		if e.Name == "subject" || e.Name == "patient" {
			w.samePerson(v.Get("identifier"), "identifier.value")
		}
	case "Identifier":
		if w.scope.kind.Name == "Patient" && w.atTopLevel() {
			w.samePerson(v, "value")
		}
	case "Extension":
		if strings.HasSuffix(v.Get("url").Str(), routingExtension) {
			w.routing(v)
		}
	}
}

// atTopLevel reports whether the current value is a field of a resource, and not of something nested in it.
func (w *walker) atTopLevel() bool { return w.depth == w.scope.depth+1 }

// isAmount reports whether the named element is an amount, as opposed to a measurement, which may be negative.
func isAmount(name string) bool {
	return name == "quantity" || name == "quantityQuantity" || name == "doseQuantity" || name == "expectedSupplyDuration"
}

// Sign returns -1, 0 or 1 for a negative, zero or positive JSON number of any size. It returns 0 for any other value.
func Sign(v *fhir.Value) int {
	if v == nil || v.Kind != fhir.KindNumber {
		return 0
	}
	switch significant := strings.TrimLeft(v.Text, "-0."); {
	case significant == "" || !isDigit(significant[0]):
		return 0
	case v.Text[0] == '-':
		return -1
	}
	return 1
}

// reference checks that the target of the reference element e exists.
func (w *walker) reference(e *schema.Element, target string) {
	switch id, isLocal := strings.CutPrefix(target, "#"); {
	case w.rules.Incomplete:
	case isLocal && id == "" && w.scope.isContained: // "#" refers to the container
	case isLocal:
		if id == "" || !w.scope.contained.has(id) {
			w.report(DanglingReference, "reference", false, "does not name a contained resource")
		}
	case w.scope.entries != nil && strings.HasPrefix(target, "urn:uuid:") && w.mustResolve(e):
		if !w.scope.entries.has(target) {
			w.report(DanglingReference, "reference", false, "is not the fullUrl of any entry in the Bundle")
		}
	}
}

// mustResolve reports whether a reader of the Bundle depends on the reference element e. Other references may dangle,
// as they do in the messages of real clients.
func (w *walker) mustResolve(e *schema.Element) bool {
	s := &w.scope
	if !w.atTopLevel() {
		return s.kind.Name == "Composition" && e.Name == "entry" // of a section at any depth
	}
	switch e.Name {
	case "subject", "patient":
		return !s.isContained
	case "requester", "medicationReference":
		return !s.isContained && s.kind.Name == "MedicationRequest"
	case "author":
		return s.kind.Name == "Composition"
	case "encounter":
		return s.kind.Name == "ServiceRequest"
	}
	return selects(w.rules.Resolve, s.kind, e.Name, s.resource)
}

// targets finds the objects of a list by one of their fields.
type targets struct {
	items []*fhir.Value
	key   string
	// index is built on first use for a long list, so that many references do not take quadratic time.
	index map[string]bool
}

// newTargets returns the targets in a list, or nil if there are none.
func newTargets(list *fhir.Value, key string) *targets {
	if len(list.List()) == 0 {
		return nil
	}
	return &targets{items: list.Items, key: key}
}

// has reports whether one of the objects has the given value in its key field. t may be nil.
func (t *targets) has(value string) bool {
	const maxScanned = 32
	if t == nil {
		return false
	}
	if len(t.items) <= maxScanned {
		for _, item := range t.items {
			if item.Get(t.key).Str() == value {
				return true
			}
		}
		return false
	}
	if t.index == nil {
		t.index = make(map[string]bool, len(t.items))
		for _, item := range t.items {
			t.index[item.Get(t.key).Str()] = true
		}
	}
	return t.index[value]
}
