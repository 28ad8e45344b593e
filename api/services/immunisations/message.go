package immunisations

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	fhirvalidate "vertebra/api/fhir/validate"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
)

// errForwardOnly means that a message must not change the stored record.
var errForwardOnly = errors.New("immunisations: the message is only forwarded")

// onPublish creates, replaces or deletes the record that a vaccinations-1 message identifies. A dose that was not given
// or was entered in error is deleted, however incomplete its message. Any other message that is incomplete, and any
// that is outdated or whose publisher may not change the record, is only forwarded, with a warning.
func (s *server) onPublish(ctx context.Context, c service.Call, message service.PublishedMessage) (warning string, err error) {
	if message.Event != "vaccinations-1" {
		return "", nil
	}
	bundle := message.Bundle.Clone()
	fhirvalidate.DropEmptyStrings(bundle) // they are allowed in a message, but not in a record
	resource := fromMessage(bundle, message.Person)
	sent, _ := fhir.ParseDateTime(resource.Get("meta").Get("lastUpdated").Str())
	status := resource.Get("status").Str()
	withdraws := message.Withdraws || status == "not-done" || status == "entered-in-error"
	withhold := false
	if !withdraws { // subscribers would misfile the dose too, so the message is not forwarded either
		if withhold, warning, err = s.checkOwner(ctx, draft{resource: resource, person: message.Person}); err != nil {
			return "", err
		}
	}
	lineage, err := sender.LineageOf(ctx, s.env.Store.Within(directory.MaxAge), c.Caller(), s.env.Now())
	if err != nil {
		return "", err
	}
	replaces := func(old vaccination) error {
		if !old.current() && withdraws || !old.mayBeChangedBy(c.Caller().Application, lineage) {
			return errForwardOnly
		}
		kept, err := old.resource()
		if last, _ := fhir.ParseDateTime(kept.Get("meta").Get("lastUpdated").Str()); last.Time.After(sent.Time) || old.deleted && last.Time.Equal(sent.Time) {
			return errForwardOnly
		}
		return err
	}
	ch, err := s.begin(ctx, c, message.Person, service.RequestFor(message.Request, "immunisations"))
	switch {
	case err != nil:
	case withdraws:
		err = ch.withdraw(ctx, identifierOf(resource), sent.Time, replaces)
	case len(resource.JSON()) > maxBytes:
		return fhirvalidate.NotStored("the vaccination is too large"), nil
	default:
		var d draft
		d, err = s.validated(ctx, resource)
		if isRejection(err) || err == nil && d.person != message.Person {
			return fhirvalidate.NotStored("the vaccination is incomplete or invalid"), nil
		}
		if err == nil {
			ch.withholds = withhold
			err = ch.putPublished(ctx, d, sent.Time, replaces)
		}
	}
	if errors.Is(err, errForwardOnly) || errors.Is(err, people.ErrCircle) || isRejection(err) {
		return fhirvalidate.NotStored("the message is outdated, or may not change this record"), nil
	}
	return warning, err
}

// isRejection reports whether an error is the fault of the request.
func isRejection(err error) bool {
	issue, ok := errors.AsType[*fhir.Issue](err)
	return ok && issue.Status < 500
}

// mayBeChangedBy reports whether a publisher's messages may change the record. It must be the application that wrote
// the newest version, or belong to the organisation that gave the dose or to its successor.
func (s vaccination) mayBeChangedBy(application string, publisher sender.Lineage) bool {
	performer := sender.OfOrganisation(performerOf(s.record.Body))
	return s.supplier == application || performer == publisher.Own || slices.Contains(publisher.Inherited, performer)
}

// performerOf returns the ODS code of the organisation that gave a dose, or "".
func performerOf(resource []byte) string {
	id := gjson.GetBytes(resource, `performer.#(actor.type=="Organization").actor.identifier`)
	if id.Get("system").Str != odsSystem {
		return ""
	}
	return id.Get("value").Str
}

// fromMessage converts an STU3 message with a CareConnect-Immunization-1 to an R4 Immunization. It leaves missing
// fields for validation to report.
func fromMessage(bundle *fhir.Value, person fhir.Number) *fhir.Value {
	header := bundle.Get("entry").At(0).Get("resource")
	resolve := func(reference *fhir.Value) *fhir.Value {
		for _, entry := range bundle.Get("entry").List() {
			if url := entry.Get("fullUrl").Str(); url != "" && url == reference.Get("reference").Str() {
				return entry.Get("resource")
			}
		}
		return nil
	}
	// coded returns the identifier of an organisation or a location.
	coded := func(reference *fhir.Value) *fhir.Value {
		id := cmp.Or(resolve(reference).Get("identifier").At(0), reference.Get("identifier"))
		return fhir.Object("system", id.Get("system"), "value", id.Get("value"))
	}
	given := resolve(header.Get("focus").At(0))
	extension := func(name string) *fhir.Value {
		all := given.Get("extension").List()
		return given.Get("extension").At(slices.IndexFunc(all, func(e *fhir.Value) bool { return strings.Contains(e.Get("url").Str(), name) }))
	}

	patient, number := resolve(given.Get("patient")), string(person)
	for _, id := range patient.Get("identifier").List() {
		if id.Get("system").Str() == people.NumberSystem {
			number = id.Get("value").Str()
		}
	}
	contained := fhir.Array(fhir.Object("resourceType", "Patient", "id", "patient",
		"identifier", fhir.Array(fhir.Object("system", people.NumberSystem, "value", number)),
		"name", patient.Get("name"), "gender", patient.Get("gender"), "birthDate", patient.Get("birthDate"), "address", patient.Get("address")))
	performers := fhir.Array(fhir.Object("actor", fhir.Object("type", "Organization", "identifier", coded(header.Get("responsible")))))
	if name := resolve(given.Get("practitioner").At(0).Get("actor")).Get("name"); name != nil {
		contained.Items = append(contained.Items, fhir.Object("resourceType", "Practitioner", "id", "practitioner", "name", name))
		performers.Items = append(performers.Items, fhir.Object("actor", fhir.Object("reference", "#practitioner")))
	}

	diseases := fhir.Array() // a combined vaccine may come with a protocol for each disease
	for _, protocol := range given.Get("vaccinationProtocol").List() {
		diseases.Items = append(diseases.Items, protocol.Get("targetDisease").List()...)
	}
	status, occurrence := given.Get("status"), given.Get("date")
	if notGiven := given.Get("notGiven"); notGiven != nil && notGiven.Text == "true" {
		status = fhir.NewString("not-done")
	}
	if at, ok := fhir.ParseDateTime(occurrence.Str()); ok && at.Offset != "" && at.Offset != "+01:00" {
		occurrence = fhir.NewString(string(fhir.AppendTimestamp(nil, at.Time)))
	}
	updated := header.Get("meta").Get("lastUpdated")
	return fhir.Object("resourceType", "Immunization", "meta", fhir.Object("lastUpdated", updated), "contained", contained,
		"extension", fhir.Array(fhir.Object("url", procedureURL, "valueCodeableConcept", extension("VaccinationProcedure").Get("valueCodeableConcept"))),
		"identifier", fhir.Array(given.Get("identifier").At(0)), "status", status, "vaccineCode", given.Get("vaccineCode"),
		"patient", fhir.Object("reference", "#patient"), "occurrenceDateTime", occurrence,
		"recorded", cmp.Or(extension("DateRecorded").Get("valueDateTime"), updated), "primarySource", given.Get("primarySource"),
		"location", fhir.Object("identifier", coded(given.Get("location"))),
		"lotNumber", given.Get("lotNumber"), "expirationDate", given.Get("expirationDate"),
		"site", given.Get("site"), "route", given.Get("route"), "doseQuantity", given.Get("doseQuantity"),
		"performer", performers, "reasonCode", given.Get("explanation").Get("reason"),
		"protocolApplied", fhir.Array(fhir.Object("targetDisease", diseases, "doseNumberPositiveInt", given.Get("vaccinationProtocol").At(0).Get("doseSequence"))))
}
