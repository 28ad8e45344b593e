package safeguarding

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// maxAccesses is how many of the latest accesses are kept and told (contract 4.2).
const maxAccesses = 25

// Access is one time that a person's plans were asked for in unscheduled care.
type Access struct {
	Organisation string `json:"organisation"`
	Setting      string `json:"setting"`
	Time         string `json:"time"`
}

// Query is a GET /CareTeam that was read without error.
type Query struct {
	person      fhir.Number
	access      Access
	unscheduled bool
}

// Subject is whose plans are asked for.
func (q Query) Subject() record.Subject { return record.Subject(q.person) }

// Under is the same query under another number of the person.
func (q Query) Under(n fhir.Number) Query {
	q.person = n
	return q
}

// Unscheduled reports whether the query leaves a trace and is to be decided; one of
// scheduled care is a read.
func (q Query) Unscheduled() bool { return q.unscheduled }

// Bytes tell one query from another; they are hashed and never shown.
func (q Query) Bytes() []byte {
	return fmt.Appendf(nil, "%s|%s|%s|%t", string(q.person), q.access.Organisation, q.access.Setting, q.unscheduled)
}

// ParseQuery reads the parameters of GET /CareTeam and the header that says for which
// organisation it is asked. A parameter that came several times is none.
func ParseQuery(parameters map[string][]string, organisation string) (Query, error) {
	value := func(name string) string { return strings.Join(parameters[name], ",") }
	n, ok := fhir.ParseNumber(strings.TrimPrefix(value("patient"), "https://fhir.nhs.uk/Id/nhs-number|"))
	setting, care := value("setting"), value("care")
	switch {
	case !ok:
		return Query{}, words.InvalidNumber()
	case !isCode(setting):
		return Query{}, words.InvalidValue(setting, "setting")
	case care != "unscheduled" && care != "scheduled":
		return Query{}, words.InvalidValue(care, "care")
	case organisation == "":
		return Query{}, words.BadValue("Missing header NHSD-End-User-Organisation-ODS")
	case !isCode(organisation):
		return Query{}, words.InvalidValue(organisation, "NHSD-End-User-Organisation-ODS")
	}
	return Query{n, Access{Organisation: organisation, Setting: setting}, care == "unscheduled"}, nil
}

// found is what is answered.
type found struct {
	Plans    []Plan   `json:"plans"`
	Accesses []Access `json:"accesses"`
}

func (f found) answer() (fhir.Answer, error) {
	// [] and not null: there are none.
	f.Plans, f.Accesses = append([]Plan{}, f.Plans...), append([]Access{}, f.Accesses...)
	body, err := json.Marshal(f)
	return fhir.Answer{Status: 200, ContentType: contentType, Body: body}, err
}

// activePlans are those that have not ended.
func activePlans(r record.Reader, n fhir.Number, now time.Time) ([]Plan, []record.Read, error) {
	plans, reads, err := allPlans(r, n)
	return slices.DeleteFunc(plans, func(p Plan) bool {
		return p.EndDate != "" && p.EndDate < fhir.BritishTime(now).Format(time.DateOnly)
	}), reads, err
}

// Look answers a query of scheduled care: the plans, without who else asked, and without
// a trace among the accesses, which are those of unscheduled care.
func Look(r record.Reader, q Query, now time.Time) (fhir.Answer, error) {
	plans, _, err := activePlans(r, q.person, now)
	if err != nil {
		return fhir.Answer{}, err
	}
	return found{Plans: plans}.answer()
}

// Ask decides a query of unscheduled care: the plans and the latest accesses, this one
// first; the access is kept, and an event says that the authorities are to be told, in one
// mutation. Of a person without a plan nothing is known here, nor kept.
func Ask(r record.Reader, q Query, request record.RequestID, now time.Time) (fhir.Decision, error) {
	plans, reads, err := activePlans(r, q.person, now)
	if err != nil {
		return fhir.Decision{}, err
	}
	if len(plans) == 0 {
		a, err := found{}.answer()
		return fhir.Decision{Answer: a}, err
	}
	old, accesses, err := accessesOf(r, q.person)
	if err != nil {
		return fhir.Decision{}, err
	}
	q.access.Time = now.UTC().Format("2006-01-02T15:04:05.000Z")
	accesses = append([]Access{q.access}, accesses...)
	accesses = accesses[:min(len(accesses), maxAccesses)]
	body, err := json.Marshal(accesses)
	if err != nil {
		return fhir.Decision{}, err
	}
	event, err := newEvent(q, plans)
	if err != nil {
		return fhir.Decision{}, err
	}
	m := record.Mutation{
		Subject: q.Subject(),
		Request: request,
		Outcome: record.Outcome{Status: 200, Version: old.Version + 1, Subject: q.Subject()},
		Reads:   append(reads, record.Read{Key: accessesKey(q.person), Version: old.Version}),
		Writes:  []record.Write{{Key: accessesKey(q.person), Version: old.Version + 1, Body: body}},
		Events:  []record.Event{event},
	}
	a, err := found{plans, accesses}.answer()
	return fhir.Decision{Mutation: m, Answer: a}, err
}

// Again answers a repeated request whose first left its trace: with what is there now,
// and without another.
func Again(r record.Reader, q Query, now time.Time) (fhir.Answer, error) {
	plans, _, err := activePlans(r, q.person, now)
	if err != nil {
		return fhir.Answer{}, err
	}
	_, accesses, err := accessesOf(r, q.person)
	if err != nil {
		return fhir.Answer{}, err
	}
	return found{plans, accesses}.answer()
}

// Together is one answer of those that a query had under each of a person's numbers: all plans, and
// the latest accesses. One access is kept with each number that has a plan, and told once.
func Together(answers []fhir.Answer) (fhir.Answer, error) {
	if len(answers) == 1 {
		return answers[0], nil
	}
	var all found
	for _, a := range answers {
		var one found
		if err := json.Unmarshal(a.Body, &one); err != nil {
			return fhir.Answer{}, fmt.Errorf("%w: an answer of %d bytes", ErrCorruptPlan, len(a.Body))
		}
		all.Plans = append(all.Plans, one.Plans...)
		for _, access := range one.Accesses {
			if !slices.Contains(all.Accesses, access) {
				all.Accesses = append(all.Accesses, access)
			}
		}
	}
	slices.SortStableFunc(all.Accesses, func(a, b Access) int { return strings.Compare(b.Time, a.Time) })
	all.Accesses = all.Accesses[:min(len(all.Accesses), maxAccesses)]
	return all.answer()
}

// ReplayStore answers a repeated PUT: the plan is in the request.
func ReplayStore(p Plan) (fhir.Answer, error) {
	body, err := json.Marshal(p)
	return fhir.Answer{Status: 200, ContentType: contentType, Body: body}, err
}

func accessesKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.SafeguardingAccesses}
}

func accessesOf(r record.Reader, n fhir.Number) (rec record.Record, accesses []Access, err error) {
	rec, found, err := r.Get(accessesKey(n))
	if err != nil || !found {
		return rec, nil, err
	}
	if err := json.Unmarshal(rec.Body, &accesses); err != nil {
		return rec, nil, fmt.Errorf("%w: %d bytes", ErrCorruptPlan, len(rec.Body))
	}
	return rec, accesses, nil
}
