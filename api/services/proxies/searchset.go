package proxies

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
)

// searchset returns the response with the given roles, followed by the people that includes asks for.
// bundle has the fields that are specific to a page.
func (s *server) searchset(c access.Caller, bundle fhir.Bundle, found []match, includes []string) (fhir.Response, error) {
	now := s.env.Now()
	bundle.Timestamp, bundle.Total, bundle.KeepEmptyEntry = now, len(found), true
	add := func(mode string, resource *fhir.Value) {
		url := s.url(resource.Get("resourceType").Str() + "/" + resource.Get("id").Str())
		bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: url, Mode: mode, Value: resource})
	}
	var included []person
	var related []*fhir.Value
	include := func(p person) {
		if i := slices.IndexFunc(included, func(other person) bool { return other.Number == p.Number }); i < 0 {
			included = append(included, p)
		} else if p.exists() {
			included[i] = p
		}
	}
	for _, m := range found {
		inForce := m.inForce(m.patient, m.performer, now)
		m.redact(c)
		patient := disclose(m.patient, m.consent.Get("patient"), c, inForce)
		proxy := disclose(m.performer, m.consent.Get("performer").At(0), c, inForce)
		add("match", m.consent)
		if slices.Contains(includes, includePatient) {
			include(patient)
		}
		if slices.Contains(includes, includeProxy) {
			include(proxy)
			related = append(related, fhir.Object("resourceType", "RelatedPerson", "id", m.id(),
				"identifier", fhir.Array(identifierOf(proxy.Number)),
				"patient", fhir.Object("identifier", identifierOf(patient.Number))))
		}
	}
	for _, p := range included {
		resource, err := p.resource(c)
		if err != nil {
			return fhir.Response{}, err
		}
		add("include", resource)
	}
	for _, resource := range related {
		add("include", resource)
	}
	return fhir.Response{Status: 200, Body: bundle.JSON()}, nil
}

// redact removes the details of a restricted proxy from the role. The patient and the proxy see only the code of its
// reason, because the text may explain why one of them is a danger to the other.
func (m match) redact(c access.Caller) {
	var coded patch
	for _, reason := range withURL(m.consent.Get("extension").List(), reasonURL) {
		coding := reason.Get("valueCodeableConcept").Get("coding").At(0).Clone()
		coded.extensions = append(coded.extensions, fhir.Object("url", reasonURL, "valueCodeableConcept",
			fhir.Object("coding", fhir.Array(fhir.Object("system", coding.Get("system"), "code", coding.Get("code"))))))
	}
	m.performer.Restrictions.For(c).Apply(m.consent)
	if c.Mode == access.Patient {
		coded.applyTo(m.consent)
	}
}

// disclose returns one of a role's two people as the caller may see them, and updates the role's reference to them.
// Any patient can propose a role with any number, so they learn nothing about the other person until it is in force.
func disclose(p person, reference *fhir.Value, c access.Caller, inForce bool) person {
	if c.Mode == access.Patient && !p.isCaller(c) && !inForce {
		reference.Delete("display")
		return person{Holder: people.Holder{Number: fhir.Number(reference.Get("identifier").Get("value").Str())}}
	}
	objectIn(reference, "identifier").Set("value", fhir.NewString(string(p.Number)))
	return p
}
