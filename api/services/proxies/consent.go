package proxies

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/people"
)

const (
	reasonURL      = "https://fhir.nhs.uk/England/StructureDefinition/Extension-England-Consent-Status-Reason"
	grantorURL     = "https://hl7.org/fhir/5.0/StructureDefinition/extension-Consent.grantor"
	reasonSystem   = "https://fhir.nhs.uk/England/CodeSystem/England-ConsentStatusReason"
	basisSystem    = "https://fhir.nhs.uk/England/CodeSystem/England-NHSProxyLegalBasis"
	scopeSystem    = "http://terminology.hl7.org/CodeSystem/consentscope"
	categorySystem = "http://terminology.hl7.org/CodeSystem/v3-ActCode"
	odsSystem      = "https://fhir.nhs.uk/Id/ods-organization-code"

	// maxBodyBytes limits a request's body. maxRoleBytes is lower, because each request of a proxy reads all roles.
	maxBodyBytes = 256 << 10
	maxRoleBytes = 16 << 10
)

var (
	bases = []string{ownConsent, parental, "best-interest", "health-and-welfare-lasting-power-of-attorney",
		"court-appointed-personal-welfare-deputy", "UNK"}
	// contentRules accept an actor without a role, because the national API has replaced that with policyRule.
	contentRules = validate.Rules{
		Release: schema.R4, SeveralNumbers: true,
		Optional: []validate.Field{{Path: "Consent.Provision.ProvisionActor.role"}},
	}
)

// proposal is a new role that has passed the checks of its content.
type proposal struct {
	consent        *fhir.Value
	patient, proxy fhir.Number
	// If set, request is the QuestionnaireResponse in which author asks for the role.
	request *fhir.Value
	author  fhir.Number
}

func parseResource(body []byte, kind string) (*fhir.Value, error) {
	if len(body) > maxBodyBytes {
		return nil, tooLong(fmt.Sprintf("The body may have at most %d bytes", maxBodyBytes))
	}
	resource, err := fhir.ParseJSON(body)
	if err != nil || resource.Get("resourceType").Str() != kind {
		return nil, invalid(400, "BAD_REQUEST", "The body must be a "+kind+" in JSON")
	}
	return resource, nil
}

// parseConsent parses the body of POST /Consent.
func parseConsent(body []byte) (p proposal, err error) {
	if p.consent, err = parseResource(body, "Consent"); err != nil {
		return p, err
	}
	for _, field := range [...]string{"status", "scope", "category", "dateTime"} {
		if v := p.consent.Get(field); v == nil || v.Kind == fhir.KindArray && len(v.Items) == 0 {
			return p, invalid(400, "MISSING_"+strings.ToUpper(field), "Consent."+field+" is missing")
		}
	}
	if p.patient, err = numberIn(p.consent.Get("patient"), "Consent.patient"); err != nil {
		return p, err
	}
	if p.proxy, err = numberIn(p.consent.Get("performer").At(0), "Consent.performer"); err != nil {
		return p, err
	}
	if !(role{consent: p.consent}).open() {
		return p, invalid(422, "INVALID_STATUS", "The status of a new role must be active or proposed")
	}
	if basis := p.consent.Get("policyRule"); basis != nil {
		p.consent.Set("policyRule", unlisted(basis))
	}
	return p, cmp.Or(checkConsent(p.consent, 422), checkLimits(role{consent: p.consent}), checkSize(p.consent))
}

// unlisted returns the item of a list of one, and any other value as it is. Clients send policyRule in both forms.
func unlisted(v *fhir.Value) *fhir.Value {
	if len(v.List()) == 1 {
		return v.At(0)
	}
	return v
}

// numberIn returns the NHS number in the identifier of a reference.
func numberIn(reference *fhir.Value, path string) (fhir.Number, error) {
	identifier := reference.Get("identifier")
	return parseNumber(identifier.Get("system").Str(), identifier.Get("value").Str(), path)
}

func parseNumber(system, value, path string) (fhir.Number, error) {
	n, ok := fhir.ParseNumber(value)
	switch {
	case value == "":
		return "", invalid(400, "MISSING_IDENTIFIER_VALUE", path+" has no NHS number")
	case system != people.NumberSystem:
		return "", invalid(422, "INVALID_IDENTIFIER_SYSTEM", "The system of "+path+" must be "+people.NumberSystem)
	case !ok:
		return "", invalid(422, "INVALID_IDENTIFIER_VALUE", path+" has an invalid NHS number")
	}
	return n, nil
}

// checkConsent checks a new or patched role. grantorStatus is the HTTP status for a fault of the grantor.
func checkConsent(consent *fhir.Value, grantorStatus int) error {
	r, extensions := role{consent: consent}, consent.Get("extension").List()
	if err := cmp.Or(checkReasons(extensions, true), checkBasis(consent.Get("policyRule"))); err != nil {
		return err
	}
	start, hasStart := fhir.ParseDateTime(r.period().Get("start").Str())
	if end, hasEnd := fhir.ParseDateTime(r.period().Get("end").Str()); hasStart && hasEnd && end.EndsBefore(start) {
		return invalid(422, "INVALID_END_DATE", "The period ends before it starts")
	}
	if err := checkGrantors(extensions, r.status() == active, grantorStatus); err != nil {
		return err
	}
	return contentRules.Check(consent).Reject(nil, invalidContent)
}

// checkLimits rejects a role that would give more access than it states.
func checkLimits(r role) error {
	if limit := r.unenforcedLimit(); limit != "" {
		return invalid(400, "BAD_REQUEST", "Consent.provision."+fhir.Truncate(limit)+
			" cannot be enforced: a role gives full access, and only its period can limit it")
	}
	return nil
}

func checkSize(v *fhir.Value) error {
	if len(v.JSON()) > maxRoleBytes {
		return tooLong(fmt.Sprintf("A role may have at most %d bytes", maxRoleBytes))
	}
	return nil
}

func checkBasis(basis *fhir.Value) error {
	if !slices.Contains(bases, codeOf(basis)) {
		return invalid(422, "INVALID_LEGAL_BASIS_CODE", "Consent.policyRule must be one of "+strings.Join(bases, ", "))
	}
	return nil
}

func checkReasons(extensions []*fhir.Value, required bool) error {
	reasons := withURL(extensions, reasonURL)
	if required && len(reasons) == 0 {
		return invalid(422, "INVALID_STATUS_REASON", "The status needs a reason, in the extension "+reasonURL)
	}
	for _, extension := range reasons {
		reason := extension.Get("valueCodeableConcept")
		switch code := codeOf(reason); {
		case code == "OTHER" && strings.TrimSpace(reason.Get("text").Str()) == "":
			return invalid(422, "MISSING_FREE_TEXT_FOR_OTHER", "The reason OTHER needs a text")
		case code != "OTHER" && !strings.HasPrefix(code, "ROLE_") && !strings.HasPrefix(code, "APPLICATION_"):
			return invalid(422, "INVALID_STATUS_REASON", "The reason must be OTHER, or begin with ROLE_ or APPLICATION_")
		}
	}
	return nil
}

func checkGrantors(extensions []*fhir.Value, required bool, status int) error {
	grantors := withURL(extensions, grantorURL)
	if required && len(grantors) == 0 {
		return invalid(status, "MISSING_GRANTOR", "An active role needs a grantor, in the extension "+grantorURL)
	}
	for _, extension := range grantors {
		reference := extension.Get("valueReference")
		switch identifier := reference.Get("identifier"); {
		case reference == nil:
			return invalid(status, "MISSING_GRANTOR_REFERENCE", "The grantor needs a valueReference")
		case identifier.Get("system").Str() == "":
			return invalid(status, "MISSING_GRANTOR_IDENTIFIER", "The grantor needs an identifier with a system")
		case identifier.Get("system").Str() != odsSystem:
			return invalid(status, "INVALID_GRANTOR_SYSTEM", "The grantor's system must be "+odsSystem)
		case strings.TrimSpace(identifier.Get("value").Str()) == "":
			return invalid(status, "INVALID_GRANTOR_VALUE", "The grantor needs an ODS code")
		}
	}
	return nil
}

func withURL(extensions []*fhir.Value, url string) (found []*fhir.Value) {
	for _, e := range extensions {
		if e.Get("url").Str() == url {
			found = append(found, e)
		}
	}
	return found
}

func codeOf(concept *fhir.Value) string { return concept.Get("coding").At(0).Get("code").Str() }

func concept(system, code string) *fhir.Value {
	return fhir.Object("coding", fhir.Array(fhir.Object("system", system, "code", code)))
}

func reasonExtension(code string) *fhir.Value {
	return fhir.Object("url", reasonURL, "valueCodeableConcept", concept(reasonSystem, code))
}
