package events

import (
	"encoding/json"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// That a patient has some type of pointer is clinical information. A subscription to PointerSignal must therefore name
// its patients, and belongs to an application and an organisation. Each notification carries the grant that it needs,
// which package delivery checks when it is handed over.

// PointerSignal is the type of the signal about a pointer.
const PointerSignal = fact.PointerChange + "-1"

// pointerPath precedes the ID in the URL at which consumers read a pointer.
const pointerPath = "/record-locator/consumer/FHIR/R4/DocumentReference/"

// describePointer determines the signal of a fact.PointerChange. It reports false if the fact is corrupt.
func (o *eventContext) describePointer() bool {
	var p fact.Pointer
	if json.Unmarshal(o.fact.Detail, &p) != nil {
		return false
	}
	_, code, _ := strings.Cut(p.Type, "|")
	e := CloudEvent{
		ID: uuidOf(o.event.ID, PointerSignal), Source: sourceName, Type: PointerSignal, Time: o.at,
		Subject: p.Number, DataRef: o.links + pointerPath + p.ID, pointerType: p.Type,
		Filtering: map[string]string{"action": p.Action, "pointertype": code, "custodian": p.Custodian},
	}
	e.raw = e.tree()
	e.raw.Set("filtering", fhir.Object("action", p.Action, "pointertype", code, "custodian", p.Custodian))
	o.signals = []CloudEvent{e}
	return true
}

// grant returns the right to a type of pointer that the subscription needs.
func (s Subscription) grant(pointerType string) service.PointerGrant {
	return service.PointerGrant{Application: s.application(), Organisation: s.Organisation, Type: pointerType}
}

// checkPointerSubscription rejects a subscription to PointerSignal that names no patients, or has no grant. r must be a
// view of the control group.
func checkPointerSubscription(r record.Reader, s Subscription, f Filter) error {
	if f.Type != PointerSignal {
		return nil
	}
	if err := f.checkNamesPatients(); err != nil {
		return err
	}
	grant := s.grant("")
	rec, _, err := r.Get(grant.Key())
	if err != nil {
		return err
	}
	granted, err := grant.IsGivenBy(rec)
	if err != nil {
		return err
	}
	if !granted {
		return mayNotSeePointers("the application needs a grant of pointer types for the organisation (vertebra access permission)")
	}
	return nil
}

func mayNotSeePointers(detail string) error {
	err := NewSignalError(403, "Unauthorised")
	err.Detail = detail
	return err
}

// checkNamesPatients rejects a filter that has neither a list nor an NHS number as its subject.
func (f Filter) checkNamesPatients() error {
	namesPatients := slices.ContainsFunc(f.Terms, func(t Term) bool {
		_, isNumber := fhir.ParseNumber(t.Value)
		return t.Attribute == listAttribute || t.Attribute == "subject" && isNumber
	})
	if namesPatients {
		return nil
	}
	var invalid faults
	invalid.add("criteria", "Please provide a valid criteria: "+PointerSignal+" needs a condition on subject or list")
	return invalid.err()
}

// ForOrganisation returns the request with the organisation whose grant applies to signals about pointers. ods and
// extension come from the request's headers, and may be empty. Unless strict is set, a gateway or the sandbox has
// checked the scope of the record locator. It leaves other requests as they are.
func (q SignalRequest) ForOrganisation(caller access.Caller, ods, extension string, strict bool) (SignalRequest, error) {
	if q.filter.Type != PointerSignal {
		return q, nil
	}
	if err := q.filter.checkNamesPatients(); err != nil {
		return q, err
	}
	if strict && !caller.HasAPIScope(service.PointerAPIs()...) {
		return q, mayNotSeePointers("the token needs the scope of record-locator")
	}
	if ods == "" {
		ods, extension = caller.Organisation, ""
	}
	ods, extension, its := caller.ActsFor(ods, extension)
	if !its {
		return q, mayNotSeePointers(access.OtherOrganisation)
	}
	q.organisation = ods
	if extension != "" {
		q.organisation += "." + extension
	}
	return q, nil
}

// Organisation returns the organisation that ForOrganisation has set, or "".
func (q SignalRequest) Organisation() string { return q.organisation }
