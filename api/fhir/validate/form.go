package validate

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// This file decides which faults are of form. A fault is of form only if a list here names its field, so a field that
// nobody has considered is protected.

// The fields to which the rules of form apply. A name without a type selects that field in every type.
var (
	// descriptions lose no information if they are removed when empty, and their absence misleads no reader.
	descriptions = []string{
		"Address.line", "Address.city", "Address.district", "Address.state", "Address.country", "Address.text",
		"Address.use", "Address.type", "HumanName.prefix", "HumanName.suffix", "HumanName.text",
		"ContactPoint.value", "ContactPoint.use", "Coding.display", "Coding.version", "CodeableConcept.text",
		"Reference.display", "Annotation.text", "Meta.profile", "Meta.source", "Meta.tag",
		"meta", "telecom", "note", "comment", "description", "title",
	}
	// labels have value sets that are entirely in lower case, and say what an address or a name is for.
	labels = []string{"Address.use", "Address.type", "ContactPoint.system", "ContactPoint.use", "HumanName.use"}
	// tokens are codes and URIs that mean the same without the white space around them.
	tokens = []string{"Coding.system", "Coding.code", "Extension.url", "Meta.profile", "Meta.source"}
)

// guardedWords are parts of the names of fields that identify something, or state a dose, a medicine, a status or a
// type. Everything inside such a field is protected.
var guardedWords = []string{
	"identifier", "dosage", "dose", "quantity", "timing", "medication", "vaccine", "ingredient", "substance",
	"status", "modifier", "security", "type", "category", "class", "event",
}

// inField reports whether the walker is at one of the fields, and outside everything that is protected as a whole.
func (w *walker) inField(fields []string) bool {
	name := w.steps[w.depth-1].name
	if !slices.Contains(fields, name) && !slices.Contains(fields, w.owner.Name+"."+name) {
		return false
	}
	// A choice, such as value[x] or medication[x], holds the clinical statement of its resource or extension.
	return w.scope.kind.Name != "Medication" && !slices.ContainsFunc(w.steps[w.scope.depth:w.depth-1], func(s step) bool {
		name := strings.ToLower(s.name)
		return s.choice || slices.ContainsFunc(guardedWords, func(word string) bool { return strings.Contains(name, word) })
	})
}

// empty reports that the value v at the current position is null, "" or {}.
func (w *walker) empty(v *fhir.Value, reason string) {
	at := w.steps[w.depth-1]
	switch {
	// Removing an item would misalign a list with the list of its extensions.
	case !w.inField(descriptions) || at.index >= 0 && w.parent.Get(siblingName(at.name)) != nil:
		w.invalid(EmptyValue, reason)
	case w.formFault(EmptyDescription, "", false, reason):
		w.repair.removed[v] = true
	}
}

// unlistedCode reports that the string v is not one of the codes of its field.
func (w *walker) unlistedCode(v *fhir.Value, codes []string, reason string) {
	i := slices.IndexFunc(codes, func(code string) bool { return len(code) == len(v.Text) && strings.EqualFold(code, v.Text) })
	switch {
	case i < 0 || !w.inField(labels):
		w.invalid(UnknownCode, reason)
	case w.formFault(CodeCase, "", false, reason):
		v.Text = codes[i]
	}
}

// malformed reports that the string v does not have the format of its kind.
func (w *walker) malformed(kind schema.Kind, v *fhir.Value, reason string) {
	trimmed := strings.Trim(v.Text, " \t\r\n")
	switch ok, _ := hasFormat(kind, trimmed); {
	case kind == schema.Date || kind == schema.DateTime || kind == schema.Instant || kind == schema.Time:
		w.invalid(BadDate, reason)
	case !ok || trimmed == "" || !w.inField(tokens):
		w.invalid(BadFormat, reason)
	case w.formFault(WhiteSpace, "", false, reason):
		v.Text = trimmed
	}
}

// absent reports that the object v, of type t, lacks a mandatory field.
func (w *walker) absent(t *schema.Type, v *fhir.Value, name string) {
	const reason = "is missing"
	switch {
	case t.Name != "Composition" || name != "title":
		w.report(MissingField, name, true, reason)
	case w.formFault(MissingTitle, name, true, reason):
		// FHIR's way to state that a mandatory value is unknown, without inventing one.
		v.Set("_title", fhir.Object("extension", fhir.NewArray(
			fhir.Object("url", "http://hl7.org/fhir/StructureDefinition/data-absent-reason", "valueCode", "unknown"))))
	}
}

// formFault is like report for a rule of form. It reports whether the caller must correct the fault.
func (w *walker) formFault(rule Rule, name string, missing bool, reason string) (correct bool) {
	switch {
	case w.repair == nil:
		w.report(rule, name, missing, reason)
		return false
	case !w.repair.allowed.Has(rule):
		return false
	case !w.repair.corrected.Rules().Has(rule):
		w.repair.corrected = append(w.repair.corrected, w.fault(rule, name, missing, reason))
	}
	return true
}
