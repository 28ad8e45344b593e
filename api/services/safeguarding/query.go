package safeguarding

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxAccesses is the number of recent accesses that are kept and returned.
const maxAccesses = 25

// accessTable has one record for each patient, with the newest access first.
var accessTable = txn.Table[[]Access]{ID: record.SafeguardingAccesses}

// Access records one query from unscheduled care.
type Access struct {
	Organisation string `json:"organisation"`
	Setting      string `json:"setting"`
	Time         string `json:"time"`
}

// query is a valid GET /CareTeam.
type query struct {
	person      fhir.Number
	access      Access
	unscheduled bool
	// replaced holds the versions of plans that an upload under another of the patient's numbers has replaced.
	replaced map[record.Key]uint64
	// stored lists the plans under all of the numbers when a query from unscheduled care began.
	stored []record.Key
}

// fingerprint distinguishes queries that have the same request ID.
func (q query) fingerprint() []byte {
	return fmt.Appendf(nil, "%s|%s|%s|%t", string(q.person), q.access.Organisation, q.access.Setting, q.unscheduled)
}

// parseQuery validates the parameters of GET /CareTeam and the requesting organisation. Repeated parameters are invalid.
func parseQuery(parameters map[string][]string, organisation string) (query, error) {
	value := func(name string) string { return strings.Join(parameters[name], ",") }
	n, ok := fhir.ParseNumber(strings.TrimPrefix(value("patient"), "https://fhir.nhs.uk/Id/nhs-number|"))
	setting, care := value("setting"), value("care")
	switch {
	case !ok:
		return query{}, codes.InvalidNumber()
	case !isCode(setting):
		return query{}, codes.InvalidValue(setting, "setting")
	case care != "unscheduled" && care != "scheduled":
		return query{}, codes.InvalidValue(care, "care")
	case organisation == "":
		return query{}, codes.BadValue("Missing header NHSD-End-User-Organisation-ODS")
	case !isCode(organisation):
		return query{}, codes.InvalidValue(organisation, "NHSD-End-User-Organisation-ODS")
	}
	return query{person: n, access: Access{Organisation: organisation, Setting: setting}, unscheduled: care == "unscheduled"}, nil
}

// result is the response to a query.
type result struct {
	Plans    []plan   `json:"plans"`
	Accesses []Access `json:"accesses"`
}

func (f result) response() (fhir.Response, error) {
	// Empty lists are encoded as [], not null.
	return service.JSONResponse(200, result{append([]plan{}, f.Plans...), append([]Access{}, f.Accesses...)})
}

// replacedPlans returns the value of query.replaced for the patient with the number n.
func replacedPlans(ctx context.Context, view people.ViewFunc, n fhir.Number) (map[record.Key]uint64, error) {
	replaced := map[record.Key]uint64{}
	return replaced, view.Each(ctx, n, func(r record.Reader, of people.Holder) error {
		plans, err := planTable.All(r, record.Subject(of.Number))
		for _, p := range plans {
			for other, version := range p.Replaces {
				replaced[p.key(other)] = max(replaced[p.key(other)], version)
			}
		}
		return err
	})
}

// activePlans returns the plans under the query's number that have not ended or been replaced, including future ones.
// An end date is the plan's last day.
func (q query) activePlans(r record.Reader, now time.Time) (plans []plan, err error) {
	for rec, err := range r.Scan(record.Subject(q.person), planTable.ID) {
		var p plan
		if err == nil {
			p, err = planTable.Value(rec)
		}
		if err != nil {
			return nil, err
		}
		if rec.Version > q.replaced[rec.Key] && !calendar.HasEnded(p.EndDate, now) {
			plans = append(plans, p.shown())
		}
	}
	return plans, nil
}

// readPlans responds to a query without recording it: to one from scheduled care, which does not see the accesses, or
// to a retry.
func readPlans(r record.Reader, q query, now time.Time) (fhir.Response, error) {
	patient := record.Subject(q.person)
	plans, err := q.activePlans(r, now)
	var accesses []Access
	if err == nil && q.unscheduled {
		accesses, _, err = accessTable.Get(r, accessTable.Key(patient, ""))
	}
	if err != nil {
		return fhir.Response{}, err
	}
	return result{plans, accesses}.response()
}

// recordAccess responds to a query from unscheduled care. If the patient has an active plan, it records the access
// and emits the event that notifies the authorities.
func recordAccess(tx *txn.Tx, q query, request record.RequestID, now time.Time) (fhir.Response, error) {
	// Guard: every plan that was acknowledged before the query is a precondition, even if the view lacks it.
	for _, key := range q.stored {
		if key.Subject == tx.Subject() {
			tx.Version(key)
		}
	}
	plans, err := q.activePlans(tx, now)
	if err != nil {
		return fhir.Response{}, err
	}
	if len(plans) == 0 && len(q.replaced) > 0 { // the earlier accesses belong to the plan that replaced them
		return readPlans(tx, q, now)
	}
	if len(plans) == 0 {
		return result{}.response()
	}
	key := accessTable.Key(tx.Subject(), "")
	accesses, _, err := accessTable.Get(tx, key)
	if err != nil {
		return fhir.Response{}, err
	}
	q.access.Time = now.UTC().Format("2006-01-02T15:04:05.000Z")
	event, err := json.Marshal(accessEvent{q.access, typesByAuthority(plans)})
	if err != nil {
		return fhir.Response{}, err
	}
	accesses = append([]Access{q.access}, accesses[:min(len(accesses), maxAccesses-1)]...)
	version := accessTable.Put(tx, key, accesses)
	tx.Emit(record.Event{Type: eventAccessed, Subject: tx.Subject(), Body: event})
	tx.SetOutcome(request, record.Outcome{Status: 200, Version: version, Subject: tx.Subject()})
	return result{plans, accesses}.response()
}

// mergeResponses combines the responses for each of a patient's numbers. An access that is recorded under several
// numbers appears once.
func mergeResponses(responses []fhir.Response) (fhir.Response, error) {
	if len(responses) == 1 {
		return responses[0], nil
	}
	var all result
	for _, response := range responses {
		var one result
		if err := json.Unmarshal(response.Body, &one); err != nil {
			return fhir.Response{}, err
		}
		all.Plans = append(all.Plans, one.Plans...)
		for _, access := range one.Accesses {
			if !slices.Contains(all.Accesses, access) {
				all.Accesses = append(all.Accesses, access)
			}
		}
	}
	if len(all.Plans) == 0 {
		return result{}.response()
	}
	slices.SortStableFunc(all.Accesses, func(a, b Access) int { return strings.Compare(b.Time, a.Time) })
	all.Accesses = all.Accesses[:min(len(all.Accesses), maxAccesses)]
	return all.response()
}
