package preferences

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// maxFormBytes limits the size of a Consent.
const maxFormBytes = 32 << 10

// The URLs and codes that a Consent must use.
const (
	patientBase   = "https://demographics.spineservices.nhs.uk/STU3/Patient/"
	sourceURL     = "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1"
	proxyRoleURL  = "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-ProxyRole-1"
	purposeCode   = "370856009"
	purposeSystem = "snomed.info/sct"
)

// form is a validated Consent.
type form struct {
	person fhir.Number
	// id is the ID in the body, if any.
	id       string
	optedOut bool
	resource *fhir.Value
}

// Shares reports whether the patient allows sharing.
func (f form) Shares() bool { return !f.optedOut }

// forNumber returns a copy for another of the patient's NHS numbers.
func (f form) forNumber(n fhir.Number) form {
	f.resource = f.resource.Clone()
	for _, refers := range append(f.resource.Get("consentingParty").List(), f.resource.Get("patient")) {
		if reference := refers.Get("reference"); reference != nil {
			reference.Text = patientBase + string(n)
		}
	}
	f.person = n
	return f
}

// contentRules apply to a Consent after the checks in this file.
var contentRules = validate.Rules{Release: schema.STU3}

// parseForm parses and validates a Consent. If a new Consent has an id, that error comes before any other.
func parseForm(body []byte, isNew bool) (form, error) {
	if len(body) > maxFormBytes {
		return form{}, errorCodes.Coded(413, "too-long", "INVALID_RESOURCE", "Invalid validation of resource",
			fmt.Sprintf("The Consent is too large: the limit is %d bytes", maxFormBytes))
	}
	resource, err := fhir.ParseJSON(body)
	if err != nil {
		return form{}, malformed(err)
	}
	if isNew && resource.Get("id") != nil {
		return form{}, idByClient()
	}
	if resource.Get("resourceType").Str() != "Consent" {
		return form{}, invalid("The resource must be a Consent", "Consent")
	}
	f := form{resource: resource, id: resource.Get("id").Str()}
	if f.id == "" && resource.Get("id") != nil {
		return form{}, invalid("The id is not a text", "Consent.id")
	}
	digits, absolute := strings.CutPrefix(resource.Get("patient").Get("reference").Str(), patientBase)
	if !absolute {
		return form{}, invalid("The patient must be referred to by an absolute reference, "+patientBase+"{NHS number}", "Consent.patient.reference")
	}
	n, ok := fhir.ParseNumber(digits)
	if !ok {
		return form{}, invalid("The patient's reference must end in a valid NHS number of ten digits", "Consent.patient.reference")
	}
	f.person = n
	for _, check := range [...]func() error{f.checkDecision, f.checkPolicy, f.checkSource, f.checkParty} {
		if err := check(); err != nil {
			return form{}, err
		}
	}
	f.optedOut = resource.Get("status").Str() == statusOptedOut
	return f, contentRules.Check(resource).Reject(nil, func(faults validate.Faults) *fhir.Issue {
		return errorCodes.Coded(400, "invalid", "INVALID_RESOURCE", "Invalid validation of resource", faults.Error())
	})
}

func malformed(err error) error {
	var syntax *fhir.SyntaxError
	if !errors.As(err, &syntax) {
		return err
	}
	return errorCodes.Coded(400, "structure", "MESSAGE_NOT_WELL_FORMED", "Message not well formed",
		"Failed to parse JSON encoded FHIR content: "+fhir.Truncate(syntax.Error()))
}

// The values of Consent.status.
const (
	statusOptedOut = "active"
	statusSharing  = "inactive"
)

// checkDecision checks the status, time and purpose. The purpose's system may use http or https.
func (f form) checkDecision() error {
	if status := f.resource.Get("status").Str(); status != statusOptedOut && status != statusSharing {
		return invalid("The status must be active or inactive", "Consent.status")
	}
	at, ok := fhir.ParseDateTime(f.resource.Get("dateTime").Str())
	if !ok || at.Precision != fhir.ToSecond || at.Offset == "" {
		return invalid("The dateTime must have a date, a time and a time zone", "Consent.dateTime")
	}
	purposes := f.resource.Get("purpose").List()
	if len(purposes) != 1 || purposes[0].Get("code").Str() != purposeCode ||
		!slices.Contains([]string{"http://" + purposeSystem, "https://" + purposeSystem}, purposes[0].Get("system").Str()) {
		return invalid("The purpose must be "+purposeCode+" of SNOMED CT", "Consent.purpose")
	}
	return nil
}

func (f form) checkPolicy() error {
	policies := f.resource.Get("policy").List()
	for _, policy := range policies {
		if policy.Get("uri").Str() == "" && policy.Get("authority").Str() == "" {
			return invalid("A policy must have an authority or a uri", "Consent.policy")
		}
	}
	if len(policies) == 0 {
		return invalid("A policy is required", "Consent.policy")
	}
	return nil
}

func (f form) checkSource() error {
	switch codes := extensionCodes(f.resource, sourceURL); {
	case len(codes) != 1:
		return invalid("Exactly one OptOutSource is required", "Consent.extension")
	case !slices.Contains([]string{"OP", "PFSP", "FN", "CC", "PP"}, codes[0]):
		return invalid("The OptOutSource must be OP, PFSP, FN, CC or PP", "Consent.extension")
	}
	return nil
}

// checkParty requires exactly one consenting party, either the patient or a proxy. The proxy's role may be on the
// consentingParty or on the Consent.
func (f form) checkParty() error {
	const at = "Consent.consentingParty"
	roles, patients := extensionCodes(f.resource, proxyRoleURL), 0
	for _, party := range f.resource.Get("consentingParty").List() {
		of := extensionCodes(party, proxyRoleURL)
		roles = append(roles, of...)
		if party.Get("reference") == nil {
			if len(of) == 0 {
				return invalid("A consentingParty must be the patient or have a ProxyRole", at)
			}
			continue
		}
		if party.Get("reference").Str() != patientBase+string(f.person) {
			return invalid("A consentingParty with a reference must be the patient; anybody else is a ProxyRole", at)
		}
		patients++
	}
	if patients+len(roles) != 1 {
		return invalid("Exactly one consentingParty is required: the patient or a ProxyRole", at)
	}
	for _, role := range roles {
		if !slices.Contains([]string{"GUARDIAN", "POA", "COURTDEP"}, role) {
			return invalid("The ProxyRole must be GUARDIAN, POA or COURTDEP", at)
		}
	}
	return nil
}

// extensionCodes returns the code of each extension with the given URL, or "" unless it has exactly one coding.
func extensionCodes(of *fhir.Value, url string) (codes []string) {
	for _, extension := range of.Get("extension").List() {
		if extension.Get("url").Str() != url {
			continue
		}
		code := ""
		if coding := extension.Get("valueCodeableConcept").Get("coding").List(); len(coding) == 1 {
			code = coding[0].Get("code").Str()
		}
		codes = append(codes, code)
	}
	return codes
}
