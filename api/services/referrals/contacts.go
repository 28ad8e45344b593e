package referrals

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Limits of a patient's recent encounters.
const (
	contactsShown = 96 * time.Hour
	contactsKept  = 30 * 24 * time.Hour
	maxContacts   = 100
	// contactAhead is how far in the future an encounter may start, to allow for clients' clocks and time zones.
	contactAhead = 24 * time.Hour
)

// contact is the stored summary of an Encounter.
type contact struct {
	ID     string      `json:"id"`
	Time   time.Time   `json:"time"`
	Status string      `json:"status"`
	Class  fhir.Coding `json:"class"`
	// Service, Organisation and Name identify the provider.
	Service      string `json:"service"`
	Organisation string `json:"organisation"`
	Name         string `json:"name,omitempty"`
	UseCase      string `json:"useCase,omitempty"`
}

// classOf returns the class of an Encounter, or UNK, because FHIR requires one.
func classOf(encounter *fhir.Value) *fhir.Value {
	class := encounter.Get("class")
	if class.Get("code").Str() == "" {
		return coding("http://terminology.hl7.org/CodeSystem/v3-NullFlavor", "UNK")
	}
	return fhir.Object("system", optional(fhir.Truncate(class.Get("system").Str())), "code", fhir.Truncate(class.Get("code").Str()))
}

// contactAt summarises an Encounter at a service. Its time is now unless the Encounter has a valid start.
func contactAt(at provider, encounter *fhir.Value, id, useCase string, now time.Time) contact {
	class := classOf(encounter)
	c := contact{ID: id, Time: now, Status: encounter.Get("status").Str(), Class: fhir.Coding{System: class.Get("system").Str(), Code: class.Get("code").Str()},
		Service: at.Service, Organisation: at.Organisation, Name: fhir.Truncate(at.resource.Get("name").Str()), UseCase: useCase}
	if start, ok := startOf(encounter, now); ok {
		c.Time = start
	}
	return c
}

// startOf returns the start of an Encounter, and reports whether it is valid. A date becomes midnight in UTC, which is
// within the British day and shows the same date.
func startOf(encounter *fhir.Value, now time.Time) (time.Time, bool) {
	span, ok := calendar.Parse(encounter.Get("period").Get("start").Str())
	start := span.Start
	if !span.HasTime() {
		start = span.First().UTC()
	}
	return start, ok && start.Unix() >= 0 && start.Before(now.Add(contactAhead))
}

// addContacts adds encounters for the transaction's patient, and drops those beyond the age and count limits.
func addContacts(tx *txn.Tx, now time.Time, more ...contact) error {
	key := contactTable.Key(tx.Subject(), "")
	all, version, err := contactTable.Get(tx, key)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(append(more, all...), func(c contact) bool { return !c.Time.Add(contactsKept).After(now) })
	slices.SortStableFunc(all, func(a, b contact) int { return b.Time.Compare(a.Time) })
	if all = all[:min(len(all), maxContacts)]; len(all) == 0 {
		tx.Delete(key)
		return nil
	}
	// Versions must not restart after a deletion, or a precondition on the deleted record could hold again.
	version = max(version+1, uint64(now.UnixMicro()))
	contactTable.BlindPut(tx, key, version, all, record.Due(all[len(all)-1].Time.Add(contactsKept)))
	return nil
}

// trimContacts is the timer that drops expired encounters.
func trimContacts(tx *txn.Tx, key record.Key, now time.Time) error {
	return addContacts(tx, now)
}

// resource returns the contact as an Encounter, which names the provider only if place is set.
func (c contact) resource(n fhir.Number, place bool) *fhir.Value {
	encounter := fhir.Object("resourceType", "Encounter", "id", c.ID, "status", c.Status, "class", fhir.Object("system", optional(c.Class.System), "code", c.Class.Code),
		"subject", fhir.Object("identifier", identifier(people.NumberSystem, string(n))), "period", fhir.Object("start", timestamp(c.Time)))
	if c.UseCase != "" {
		encounter.Set("type", fhir.Array(concept(coding(useCaseSystem, c.UseCase))))
	}
	if place {
		encounter.Set("serviceType", concept(coding("https://fhir.nhs.uk/CodeSystem/dos-id", c.Service)))
		encounter.Set("serviceProvider", fhir.Object("identifier", identifier(odsSystem, c.Organisation), "display", optional(c.Name)))
	}
	return encounter
}

// requireProvider returns the caller's own service, and rejects an organisation that has none.
func (c *call) requireProvider(ctx context.Context) (provider, error) {
	own, err := c.ownProvider(ctx)
	if err == nil && own.resource == nil {
		err = forbidden("Encounters are for organisations that provide a registered service")
	}
	return own, err
}

// NoteEncounter implements vertebrav1.ReferralsServer.
func (s *server) NoteEncounter(ctx context.Context, r *vertebrav1.ReferralsBodyRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "NoteEncounter", writes: true, body: service.Body(r.GetBody())}, func(ctx context.Context, c *call) (fhir.Response, error) {
		own, err := c.requireProvider(ctx)
		if err != nil {
			return fhir.Response{}, err
		}
		sent, err := parseResource(c.body, "Encounter")
		status, number := sent.Get("status").Str(), identifierIn(sent.Get("subject").Get("identifier"), people.NumberSystem)
		n, valid := fhir.ReadNumber(number)
		_, dated := startOf(sent, c.now)
		switch {
		case err != nil:
			return fhir.Response{}, err
		case status == "" || number == "" || sent.Get("class").Get("code").Str() == "" || sent.Get("period").Get("start") == nil:
			return fhir.Response{}, badContent("required", "An Encounter has status, class, period.start, and an NHS number in subject.identifier")
		case !among("planned arrived triaged in-progress onleave finished cancelled entered-in-error unknown", status):
			return fhir.Response{}, badContent("value", "status is not that of an Encounter")
		case !valid:
			return fhir.Response{}, badContent("value", "The NHS number is not ten digits with the right check digit")
		case !dated:
			return fhir.Response{}, badContent("value", "period.start must be a date or a time that is not in the future")
		}
		p, err := c.personOf(ctx, c.current, n, nil)
		if err != nil {
			return fhir.Response{}, err
		}
		noted := contactAt(own, sent, derivedID(string(c.request[:])), "", c.now)
		return c.write(ctx, record.Subject(n), func(tx *txn.Tx, _ *record.Outcome) error {
			return cmp.Or(p.checkAlive(), addContacts(tx, c.now, noted))
		}, func(record.Outcome) fhir.Response {
			return fhir.Response{Status: 200, Body: noted.resource(p.Number, true).JSON()}
		})
	})
}

// SearchEncounters implements vertebrav1.ReferralsServer. For a restricted patient, it names the provider only of an
// application's own encounters.
func (s *server) SearchEncounters(ctx context.Context, r *vertebrav1.SearchEncountersRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "SearchEncounters"}, func(ctx context.Context, c *call) (fhir.Response, error) {
		sent := parameters(service.Parameters(r))
		var refused error
		if isApplication(c.Caller()) {
			_, refused = c.requireProvider(ctx)
		}
		n, unnamed := sent.person()
		date, err := sent.one("date", false)
		if err := cmp.Or(refused, unnamed, err); err != nil {
			return fhir.Response{}, err
		}
		set := searchset{kind: "Encounter", query: map[string][]string{"patient:identifier": {people.NumberSystem + "|" + string(n)}}}
		since := c.now.Add(-contactsShown)
		if date != "" {
			bound, text := params.CutPrefix(withPlus(date))
			first, ok := calendar.Parse(text)
			if bound != params.Ge || !ok {
				return fhir.Response{}, badRequest("value", "The parameter date must be ge and a date or time")
			}
			since, set.query["date"] = first.Start, []string{withPlus(date)}
		}
		var all []contact
		p, err := c.readPerson(ctx, c.View, n, func(r record.Reader, under fhir.Number, _ []state) error {
			some, _, err := contactTable.Get(r, contactTable.Key(record.Subject(under), ""))
			all = append(all, some...)
			return err
		})
		if err != nil {
			return fhir.Response{}, err
		}
		if p.OtherPatient {
			return fhir.Response{}, forbidden("Patients may ask for their own encounters only")
		}
		slices.SortStableFunc(all, func(a, b contact) int { return b.Time.Compare(a.Time) })
		for _, one := range all {
			if !p.Invalidated && !one.Time.Before(since) && one.Time.Add(contactsKept).After(c.now) {
				hidden := p.Redaction
				if one.Organisation == c.organisation { // it wrote the encounter, and is its place
					hidden = nil
				}
				encounter := one.resource(p.Number, hidden == nil)
				careRule.Apply(hidden, encounter)
				set.matches = append(set.matches, encounter)
			}
		}
		return s.searchResponse(set), nil
	})
}
