package pointers

import (
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// The systems of identifiers and codes.
const (
	odsSystem       = "https://fhir.nhs.uk/Id/ods-organization-code"
	numberSystem    = "https://fhir.nhs.uk/Id/nhs-number"
	asidSystem      = "https://fhir.nhs.uk/Id/nhsSpineASID"
	stabilitySystem = "https://fhir.nhs.uk/England/CodeSystem/England-NRLContentStability"
	stabilityURL    = "https://fhir.nhs.uk/England/StructureDefinition/Extension-England-ContentStability"
	mechanismSystem = "https://fhir.nhs.uk/England/CodeSystem/England-NRLRetrievalMechanism"
	mechanismURL    = "https://fhir.nhs.uk/England/StructureDefinition/Extension-England-NRLRetrievalMechanism"
	categorySet     = "https://fhir.nhs.uk/England/CodeSystem/England-NRLRecordCategory"
)

// validator collects a pointer's issues, in the same order as the national service.
type validator struct {
	document *fhir.Value
	issues   []*fhir.Issue
}

func (v *validator) add(kind string, code Code, diagnostics string, expression string) {
	v.issues = append(v.issues, newIssue(400, kind, code, diagnostics, expression))
}

func (v *validator) err() error {
	if len(v.issues) == 0 {
		return nil
	}
	return &RequestError{Issues: v.issues}
}

// checkBusinessRules applies the national service's rules to a pointer that has the right structure. A missing field or
// identifier is reported alone, because the other rules depend on them.
func checkBusinessRules(document *fhir.Value) error {
	v := &validator{document: document}
	// An empty list counts as missing.
	for _, name := range [...]string{"custodian", "id", "type", "status", "subject", "category"} {
		if have := document.Get(name); have == nil || have.Kind == fhir.KindArray && len(have.Items) == 0 {
			v.add("required", CodeInvalidResource, "The required field '"+name+"' is missing", name)
		}
	}
	for _, r := range [...]struct{ name, title string }{{"custodian", "Custodian"}, {"subject", "Subject"}} {
		if len(v.issues) == 0 && document.Get(r.name).Get("identifier") == nil {
			v.add("required", CodeInvalidResource, r.title+" must have an identifier", r.name+".identifier")
		}
	}
	if len(v.issues) > 0 {
		return v.err()
	}
	if v.document.Get("custodian").Get("identifier").Get("system").Str() != odsSystem {
		v.add("invalid", CodeInvalidIdentifierSys,
			"Provided custodian identifier system is not the ODS system (expected: '"+odsSystem+"')", "custodian.identifier.system")
	}
	if v.document.Get("subject").Get("identifier").Get("system").Str() != numberSystem {
		v.add("invalid", CodeInvalidIdentifierSys,
			"Provided subject identifier system is not the NHS number system (expected '"+numberSystem+"')", "subject.identifier.system")
	}
	v.relatesTo()
	v.asid()
	v.category()
	v.mechanisms()
	v.stability()
	if len(v.issues) == 0 {
		v.checkStorable() // last, so that the national service's errors take precedence
	}
	return v.err()
}

// relatesTo checks each relation's code, and that a replacement has a target.
func (v *validator) relatesTo() {
	for i, related := range v.document.Get("relatesTo").List() {
		code, at := related.Get("code"), fmt.Sprintf("relatesTo[%d]", i)
		switch code.Str() {
		case "replaces", "transforms", "signs", "appends", "incorporates", "summarizes":
		default:
			v.add("value", CodeInvalidCodeValue, "Invalid relatesTo code: "+quoted(code), at+".code")
			continue
		}
		if code.Str() == "replaces" && targetOf(related) == "" {
			v.add("required", CodeInvalidIdentifier, "relatesTo code 'replaces' must have a target identifier", at+".target.identifier.value")
		}
	}
}

func targetOf(related *fhir.Value) string {
	return related.Get("target").Get("identifier").Get("value").Str()
}

// asid checks the ASID in context.related, which a document behind the Spine Secure Proxy must have.
func (v *validator) asid() {
	related := v.document.Get("context").Get("related")
	var places []int
	for i, r := range related.List() {
		if r.Get("identifier").Get("system").Str() == asidSystem {
			places = append(places, i)
		}
	}
	switch {
	case v.overProxy() && len(related.List()) == 0:
		v.add("required", CodeInvalidResource,
			"Missing context.related. It must be provided and contain a single valid ASID identifier when content contains an SSP URL", "context.related")
	case v.overProxy() && len(places) == 0:
		v.add("required", CodeInvalidResource,
			"Missing ASID identifier. context.related must contain a single valid ASID identifier when content contains an SSP URL", "context.related")
	case len(places) > 1:
		v.add("invalid", CodeInvalidResource,
			"Multiple ASID identifiers provided. Only a single valid ASID identifier can be provided in the context.related.", "context.related")
	case len(places) == 1:
		if value := related.At(places[0]).Get("identifier").Get("value"); !isDigits(value.Str(), 12) {
			v.add("value", CodeInvalidIdentifier, "Invalid ASID value '"+quoted(value)+
				"'. A single ASID consisting of 12 digits can be provided in the context.related field.",
				fmt.Sprintf("context.related[%d].identifier.value", places[0]))
		}
	}
}

func (v *validator) overProxy() bool {
	for _, content := range v.document.Get("content").List() {
		if strings.HasPrefix(content.Get("attachment").Get("url").Str(), "ssp://") {
			return true
		}
	}
	return false
}

func isDigits(s string, n int) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return len(s) == n
}

// category checks that there is exactly one known category. It stops at the first failure.
func (v *validator) category() {
	list := v.document.Get("category").List()
	codings := list[0].Get("coding").List()
	if len(list) != 1 {
		v.add("invalid", CodeInvalidResource,
			fmt.Sprintf("Invalid category length: %d Category must only contain a single value", len(list)), "category")
		return
	}
	if len(codings) != 1 {
		v.add("invalid", CodeInvalidResource,
			fmt.Sprintf("Invalid category coding length: %d Category Coding must only contain a single value", len(codings)), "category[0].coding")
		return
	}
	const at = "category[0].coding[0]."
	system, code := codings[0].Get("system"), codings[0].Get("code")
	switch display := categoryDisplay(code.Str()); {
	case system.Str() != snomed:
		v.add("value", CodeInvalidResource, "Invalid category system: "+quoted(system)+" Category system must be '"+snomed+"'", at+"system")
	case display == "":
		v.add("value", CodeInvalidResource, "Invalid category code: "+quoted(code)+
			" Category must be a member of the England-NRLRecordCategory value set ("+categorySet+")", at+"code")
	case codings[0].Get("display").Str() != display:
		v.add("value", CodeInvalidResource, "category code '"+code.Str()+"' must have a display value of '"+display+"'", at+"display")
	}
}

// mechanismCodes lists the ways in which a document can be retrieved.
var mechanismCodes = []string{"SSP", "Direct", "LDR", "InContext"}

func isMechanism(extension *fhir.Value) bool { return extension.Get("url").Str() == mechanismURL }

// mechanisms checks that each content has at most one retrieval mechanism, and a known one. It stops at the first
// failure.
func (v *validator) mechanisms() {
	isUnknown := func(coding *fhir.Value) bool {
		return coding.Get("system").Str() != mechanismSystem || !slices.Contains(mechanismCodes, coding.Get("code").Str())
	}
	for i, content := range v.document.Get("content").List() {
		extensions := content.Get("extension").List()
		first := slices.IndexFunc(extensions, isMechanism)
		if first < 0 {
			continue
		}
		at := fmt.Sprintf("content[%d].extension", i)
		if slices.ContainsFunc(extensions[first+1:], isMechanism) {
			v.add("value", CodeInvalidResource, "Invalid content retrieval extension: there must be at most one", at)
			return
		}
		codings := extensions[first].Get("valueCodeableConcept").Get("coding").List()
		if len(codings) == 0 || slices.ContainsFunc(codings, isUnknown) {
			v.add("value", CodeInvalidResource, "Invalid content retrieval extension: the system must be '"+mechanismSystem+
				"', and the code one of "+strings.Join(mechanismCodes, ", "), at)
			return
		}
	}
}

// otherExtensions returns the extensions of a content, without its retrieval mechanism.
func otherExtensions(content *fhir.Value) []*fhir.Value {
	return slices.DeleteFunc(slices.Clone(content.Get("extension").List()), isMechanism)
}

// stability requires the content stability extension on all contents if the first has an extension. It does not count
// retrieval mechanisms, and stops at the first failure.
func (v *validator) stability() {
	contents := v.document.Get("content").List()
	if len(otherExtensions(contents[0])) == 0 {
		return
	}
	for i, content := range contents {
		extensions := otherExtensions(content)
		at := fmt.Sprintf("content[%d]", i)
		if len(extensions) != 1 {
			v.add("invalid", CodeInvalidResource,
				fmt.Sprintf("Invalid content extension length: %d Extension must only contain a single value", len(extensions)), at+".extension")
			return
		}
		stability := fmt.Sprintf("%s.extension[%d]", at, slices.Index(content.Get("extension").List(), extensions[0]))
		coding := extensions[0].Get("valueCodeableConcept").Get("coding").At(0)
		if coding == nil {
			v.add("required", CodeInvalidResource,
				"Missing "+stability+".valueCodeableConcept.coding, extension must have at least one coding.",
				at+".extension.valueCodeableConcept.coding")
			return
		}
		system, code, display, url := coding.Get("system"), coding.Get("code"), coding.Get("display"), extensions[0].Get("url")
		inCoding := stability + ".valueCodeableConcept.coding[0]."
		before := len(v.issues)
		switch {
		case system.Str() != stabilitySystem:
			v.add("value", CodeInvalidResource,
				"Invalid content extension system: "+quoted(system)+" Extension system must be '"+stabilitySystem+"'", inCoding+"system")
		case code.Str() != "static" && code.Str() != "dynamic":
			v.add("value", CodeInvalidResource,
				"Invalid content extension code: "+quoted(code)+" Extension code must be 'static' or 'dynamic'", inCoding+"code")
		case !strings.EqualFold(display.Str(), code.Str()):
			v.add("value", CodeInvalidResource, "Invalid content extension display: "+quoted(display)+
				" Extension display must be the same as code either 'static' or 'dynamic'", inCoding+"display")
		case url.Str() != stabilityURL:
			v.add("value", CodeInvalidResource,
				"Invalid content extension url: "+quoted(url)+" Extension url must be '"+stabilityURL+"'", stability+".url")
		}
		if len(v.issues) > before {
			return
		}
	}
}

// checkStorable checks the fields that are needed to store a pointer. The national service returns 500 for these faults.
func (v *validator) checkStorable() {
	if _, ok := fhir.ParseNumber(v.document.Get("subject").Get("identifier").Get("value").Str()); !ok {
		v.add("invalid", CodeInvalidNHSNumber, "The NHS number of the provided DocumentReference is invalid", "subject.identifier.value")
	}
	codings := v.document.Get("type").Get("coding").List()
	switch {
	case len(codings) != 1:
		v.add("invalid", CodeInvalidResource,
			fmt.Sprintf("Invalid type coding length: %d Type Coding must only contain a single value", len(codings)), "type.coding")
	case !slices.Contains([]string{snomed, nicip}, codings[0].Get("system").Str()):
		v.add("code-invalid", CodeInvalidCodeSystem, "Invalid type system: "+quoted(codings[0].Get("system"))+
			" Type system must be '"+snomed+"' or '"+nicip+"'", "type.coding[0].system")
	}
	if n := len(v.document.Get("author").List()); n != 1 {
		v.add("invalid", CodeInvalidResource, fmt.Sprintf("Invalid author length: %d Author must only contain a single value", n), "author")
	}
	for i, content := range v.document.Get("content").List() {
		if content.Get("attachment").Get("url").Str() == "" {
			at := fmt.Sprintf("content[%d].attachment.url", i)
			v.add("required", CodeInvalidResource, "The required field '"+at+"' is missing", at)
		}
	}
}
