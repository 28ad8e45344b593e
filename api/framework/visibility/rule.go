package visibility

import (
	"maps"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// Path is a set of ways in which resources leave the cluster.
type Path uint8

// The disclosure paths.
const (
	// Read covers the owning service's reads and searches, and the locator.
	Read Path = 1 << iota
	// RecordSearch is the search for text in one patient's record.
	RecordSearch
	// Export covers identified exports, their filters, and the groups that they and invitation rounds evaluate.
	Export
	// PseudonymisedExport covers pseudonymised exports, their filters and their groups.
	PseudonymisedExport
	// Recall is the search for the recipients of a product. It is only for types that record a product being given or used.
	Recall
	// WholeRecord covers $everything, the patient summary and vaccination certificates.
	WholeRecord
)

// Rule declares what callers may see of one resource type.
type Rule struct {
	// Type is the FHIR resource type.
	Type string
	// Unrestricted, Restricted and VeryRestricted are the paths that disclose the type for a patient of that
	// confidentiality. A recall must count every recipient, so Recall is in all three or in none.
	Unrestricted, Restricted, VeryRestricted Path

	// If set, Redact removes the elements of this type that reveal where a restricted patient is. It runs after the
	// redaction that is common to all types (people.Redaction.Apply), and must be idempotent.
	Redact func(resource *fhir.Value)
	// If set, RedactForThirdParties is like Redact, but spares the patient and the record's parties. It runs before the
	// common redaction.
	RedactForThirdParties func(resource *fhir.Value)
	// If set, Parties returns the writer that a resource of this type names. A service that stores the writer elsewhere
	// passes it to people.Redaction.WithParties.
	Parties func(resource *fhir.Value) people.Parties
	// PracticeRecord marks a type that loses more of its text; see people.Redaction.OfPracticeRecord.
	PracticeRecord bool
	// OwnRecord marks the patient's own record. Its service redacts it while reading, and Show does not redact it again.
	OwnRecord bool
	// NeedsPointer limits the record search, and a healthcare worker's view of the whole record, to resources that a
	// record pointer visible to the caller leads to, or whose people.Parties.Carers include the caller.
	NeedsPointer bool

	// Pseudonymised lists the elements of a pseudonymised export, apart from the id and the reference to the patient.
	Pseudonymised Projection
	// Subject is the element that refers to the patient in a pseudonymised export.
	Subject string
	// Filterable names the elements that the filters of a pseudonymised export see in full, although the files do not.
	Filterable []string
}

// Allows reports whether the path discloses the type for a patient of the given confidentiality. A patient without a
// demographic record has confidentiality 0 and counts as unrestricted.
func (r Rule) Allows(path Path, security people.Security) bool {
	switch security {
	case 0, people.Unrestricted:
		return r.Unrestricted&path != 0
	case people.Restricted:
		return r.Restricted&path != 0
	}
	return r.VeryRestricted&path != 0
}

// Show returns a resource, or a list of such resources, as the path discloses it. It returns nil if the path does not
// disclose the type, and body itself if nothing is redacted. hidden is what the patient's record hides from the caller.
func (r Rule) Show(path Path, hidden *people.Redaction, body []byte) ([]byte, error) {
	if !r.Allows(path, hidden.Security()) {
		return nil, nil
	}
	if hidden == nil || r.OwnRecord || len(body) == 0 {
		return body, nil
	}
	var shown []byte
	done := 0
	for _, one := range recordsIn(body) {
		resource, err := fhir.ParseJSON(body[one.start:one.end])
		if err != nil {
			return nil, err
		}
		r.Apply(hidden, resource)
		shown, done = append(append(shown, body[done:one.start]...), resource.JSON()...), one.end
	}
	return append(shown, body[done:]...), nil
}

// span is a range of bytes.
type span struct{ start, end int }

// recordsIn locates the records that are redacted separately: the entries of a list, or else the whole body. A list of
// any length therefore stays within the parser's limits, and no record's details are struck out of another.
func recordsIn(body []byte) (records []span) {
	whole := []span{{0, len(body)}}
	if fhir.StringField(body, "resourceType") != "Bundle" {
		return whole
	}
	bundle := gjson.ParseBytes(body)
	if kind := bundle.Get("type").Str; kind != "searchset" && kind != "history" {
		return whole
	}
	for _, entry := range bundle.Get("entry").ForEach {
		switch resource := entry.Get("resource"); resource.Get("resourceType").Str {
		case "Composition", "MedicationRequest":
			return whole // the entries are the parts of one document or order, and refer to each other
		case "":
		default:
			records = append(records, span{resource.Index, resource.Index + len(resource.Raw)})
		}
	}
	return records
}

// Apply redacts a parsed resource in place. The caller must have checked Allows.
func (r Rule) Apply(hidden *people.Redaction, resource *fhir.Value) {
	if hidden == nil || r.OwnRecord {
		return
	}
	if r.Parties != nil {
		hidden = hidden.WithParties(r.Parties(resource))
	}
	if r.PracticeRecord {
		hidden = hidden.OfPracticeRecord()
	}
	if r.RedactForThirdParties != nil && hidden.IsForThirdParty() {
		r.RedactForThirdParties(resource)
	}
	hidden.Apply(resource)
	if r.Redact != nil && resource.Get("resourceType").Str() == r.Type {
		r.Redact(resource)
	}
}

// Policy holds the rules of all services. The zero Policy hides everything.
type Policy struct{ rules map[string]Rule }

// NewPolicy returns the policy made of the rules that services declare. Rules are fixed at compile time, so it panics if
// a type is declared twice or a rule is inconsistent.
func NewPolicy(declared ...[]Rule) Policy {
	p := Policy{map[string]Rule{}}
	for _, r := range slices.Concat(declared...) {
		problem := r.problem()
		if _, twice := p.rules[r.Type]; twice {
			problem = "is declared twice"
		}
		if problem != "" {
			panic("visibility: the rule for " + r.Type + " " + problem)
		}
		p.rules[r.Type] = r
	}
	return p
}

// problem describes an inconsistency in the rule, or returns "".
func (r Rule) problem() string {
	switch {
	case r.Type == "":
		return "names no type"
	case r.Restricted&^r.Unrestricted != 0 || r.VeryRestricted&^r.Restricted != 0:
		return "discloses more at a stricter confidentiality"
	case r.Restricted&PseudonymisedExport != 0:
		return "puts restricted patients in pseudonymised exports"
	case r.Unrestricted&PseudonymisedExport != 0 && r.Pseudonymised.Elements == nil:
		return "does not list the elements of a pseudonymised export"
	case r.Unrestricted&Recall != r.VeryRestricted&Recall:
		return "makes recalls miss restricted patients"
	}
	return ""
}

// Rule returns the rule of a resource type. For an undeclared type it returns the zero Rule, which allows nothing.
func (p Policy) Rule(resourceType string) Rule { return p.rules[resourceType] }

// Types returns the declared resource types in alphabetical order.
func (p Policy) Types() []string { return slices.Sorted(maps.Keys(p.rules)) }
