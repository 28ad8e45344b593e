package deaths

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const (
	shownCandidates = 5
	// entryConcurrency is the number of entries that are built concurrently.
	entryConcurrency = 8
	// maxRecounted is the longest list that every page counts. The pages of a longer one repeat the first page's total.
	maxRecounted = 1000
)

// entry is a registration as the back office sees it.
type entry struct {
	Registration string `json:"registration"`
	Status       string `json:"status"`
	Reason       string `json:"reason,omitempty"`
	// Doubts says why a doubtful registration was not recorded for the candidate whose number is in Doubted.
	Doubts    []explanation   `json:"doubts,omitempty"`
	Doubted   fhir.Number     `json:"doubtedNhsNumber,omitempty"`
	Received  time.Time       `json:"received"`
	DeathDate *string         `json:"deathDate"`
	Subject   json.RawMessage `json:"subject"`
	// Person is the surviving NHS number of the linked patient.
	Person      fhir.Number  `json:"nhsNumber,omitempty"`
	Candidates  []candidate  `json:"candidates"`
	Resolutions []resolution `json:"resolutions,omitempty"`
}

type candidate struct {
	Number    fhir.Number `json:"nhsNumber"`
	Score     float64     `json:"score"`
	Name      string      `json:"name,omitempty"`
	BirthDate string      `json:"birthDate,omitempty"`
	Postcode  string      `json:"postcode,omitempty"`
	Deceased  *bool       `json:"deceased,omitempty"`
}

// entryOf returns a registration as the back office may see it. It redacts the address of a restricted person, and all
// but the NHS number of a very restricted one. The subject is redacted too, once it is known to describe such a person.
func (s *server) entryOf(ctx context.Context, c service.Call, g registration) (entry, error) {
	e := entry{Registration: g.Number, Status: g.Status, Reason: g.Reason, Received: g.Received.UTC(), Subject: g.Subject,
		Candidates: []candidate{}, Resolutions: g.Verdicts}
	if g.DeathDate != "" {
		e.DeathDate = &g.DeathDate
	}
	details, err := g.details()
	if err != nil {
		return e, err
	}
	found, err := s.matcher.Candidates(ctx, details, shownCandidates)
	if err != nil {
		return e, err
	}
	if g.Reason == doubtful {
		doubted, err := s.matcher.Score(ctx, g.Meant, details)
		if err != nil {
			return e, err
		}
		e.Doubts, e.Doubted = explain(g.Doubts, doubted.Security), doubted.Number
		// A search does not find a person who was matched by NHS number despite a different birth date or name.
		if doubted.Number != "" && !slices.ContainsFunc(found, func(c matching.Candidate) bool { return c.Number == doubted.Number }) {
			found = append(found[:min(len(found), shownCandidates-1)], doubted)
		}
	}
	for _, one := range found {
		c.Audit().AddPatient(record.Subject(one.Number))
		shown := candidate{Number: one.Number, Score: one.Score}
		of, dead := people.DemographicsOf(one.Patient), people.DeathOf(one.Patient).Dead
		if one.Security != people.VeryRestricted {
			shown.Name, shown.BirthDate, shown.Deceased = strings.TrimSpace(strings.Join(append(of.Given, of.Family), " ")), of.Birth, &dead
			if one.Security == people.Unrestricted {
				shown.Postcode = of.Postcode
			}
		}
		e.Candidates = append(e.Candidates, shown)
	}
	var strictest people.Security
	for _, n := range slices.Compact([]fhir.Number{g.Person, g.Meant, details.Number}) {
		if n == "" {
			continue
		}
		person, err := s.env.Store.Within(0).Survivor(ctx, n)
		if err != nil && !errors.Is(err, people.ErrCircle) {
			return e, err
		}
		strictest = strictest.Stricter(person.Security)
		if n == g.Person {
			e.Person = person.Number
		}
	}
	switch {
	case strictest == people.VeryRestricted:
		e.Subject, e.DeathDate = nil, nil
	case strictest == people.Restricted && g.Subject != nil:
		subject, err := fhir.ParseJSON(g.Subject)
		if err != nil {
			return e, txn.ErrCorrupt
		}
		subject.Properties = slices.DeleteFunc(subject.Properties, func(p fhir.Property) bool {
			return !slices.Contains([]string{"name", "sex", "birthDate", "nhsNumber"}, p.Name)
		})
		e.Subject = subject.JSON()
	}
	return e, nil
}

// ListDeaths implements vertebrav1.DeathsServer.
func (s *server) ListDeaths(ctx context.Context, r *vertebrav1.ListDeathsRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ListDeaths"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		query, err := service.Query(service.Parameters(r), "status", "reason", "limit", "after")
		if err != nil {
			return fhir.Response{}, err
		}
		asked := selection{cmp.Or(strings.ToLower(query["status"]), unresolved), strings.ToLower(query["reason"])}
		if all := []string{unresolved, matched, cancelled, dismissed}; !slices.Contains(all, asked.status) {
			return fhir.Response{}, service.BadField("status", "must be one of "+strings.Join(all, ", "))
		}
		reasons := []string{string(matching.None), string(matching.Several), string(matching.Insufficient), doubtful, partialDate, alreadyRegistered, noLongerFits}
		if asked.reason != "" && !slices.Contains(reasons, asked.reason) {
			return fhir.Response{}, service.BadField("reason", "must be one of "+strings.Join(reasons, ", "))
		}
		limit, err := service.PageLimit(query["limit"], 50, 200)
		if err != nil {
			return fhir.Response{}, err
		}
		list := asked.list("ListDeaths")
		from, err := s.env.Pager.Open(ctx, list, query["after"])
		if err != nil {
			return fhir.Response{}, err
		}
		places, err := asked.sortKeys(ctx, s.env, from.Position, limit+1)
		if err != nil {
			return fhir.Response{}, err
		}
		var page struct {
			Total         int     `json:"total"`
			TotalCapped   bool    `json:"totalCapped,omitempty"`
			Registrations []entry `json:"registrations"`
			Next          string  `json:"next,omitempty"`
		}
		if page.Total, _ = strconv.Atoi(from.Note); page.Total <= maxRecounted {
			page.Total, err = asked.count(ctx, s.env, 0)
		}
		if err == nil && len(places) > limit {
			places = places[:limit]
			page.Next, err = s.env.Pager.Seal(ctx, list, paging.Cursor{Position: places[limit-1], Note: strconv.Itoa(page.Total)})
		}
		if err != nil {
			return fhir.Response{}, err
		}
		page.TotalCapped, page.Registrations = page.Total == maxTotal, make([]entry, len(places))
		steps := c.Store()
		err = service.Parallel(ctx, len(places), entryConcurrency, func(ctx context.Context, i int) error {
			_, number, _ := strings.Cut(places[i], "-")
			g, err := procedure{s, steps, registrationKey(number)}.finishPlan(ctx)
			if err == nil && g.Status == asked.status { // it may have changed since it was found
				page.Registrations[i], err = s.entryOf(ctx, c, g)
			}
			return err
		})
		if err != nil {
			return fhir.Response{}, err
		}
		page.Registrations = slices.DeleteFunc(page.Registrations, func(e entry) bool { return e.Registration == "" })
		return service.JSONResponse(200, page)
	})
}

// ReadDeath implements vertebrav1.DeathsServer.
func (s *server) ReadDeath(ctx context.Context, r *vertebrav1.ReadDeathRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ReadDeath"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		if !isNumber(r.GetRegistration()) {
			return fhir.Response{}, noRegistration()
		}
		g, err := procedure{s, c.Store(), registrationKey(r.GetRegistration())}.finishPlan(ctx)
		if err != nil {
			return fhir.Response{}, err
		}
		if g.version == 0 {
			return fhir.Response{}, noRegistration()
		}
		e, err := s.entryOf(ctx, c, g)
		if err != nil {
			return fhir.Response{}, err
		}
		return service.JSONResponse(200, e)
	})
}

// ResolveDeath implements vertebrav1.DeathsServer.
func (s *server) ResolveDeath(ctx context.Context, r *vertebrav1.ResolveDeathRequest) (*httpbody.HttpBody, error) {
	resolve := service.Operation{Name: "ResolveDeath", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, resolve, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		if !isNumber(r.GetRegistration()) {
			return fhir.Response{}, noRegistration()
		}
		v, err := parseResolution(r.GetBody().GetData())
		if err != nil {
			return fhir.Response{}, err
		}
		v.User, v.Organisation, v.At = c.Caller().User, c.Caller().Organisation, s.env.Now().UTC()
		p := procedure{s, c.Store(), registrationKey(r.GetRegistration())}
		g, _, err := p.change(ctx, c.Request().ResourceID(r.GetRegistration(), r.GetBody().GetData()), func(g registration) (*registration, error) {
			return p.resolve(ctx, g, v)
		})
		if err != nil {
			return fhir.Response{}, err
		}
		if g.Reason == alreadyRegistered { // another registration was linked after the check
			return fhir.Response{}, conflict("The person has another registration")
		}
		return g.receipt(200, true)
	})
}

// ReadDeathFigures implements vertebrav1.DeathsServer.
func (s *server) ReadDeathFigures(ctx context.Context, r *vertebrav1.ReadDeathFiguresRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ReadDeathFigures"}, func(ctx context.Context, _ service.Call) (fhir.Response, error) {
		query, err := service.Query(service.Parameters(r), "from", "to")
		if err != nil {
			return fhir.Response{}, err
		}
		first, ok := calendar.ParseDay(query["from"])
		if !ok {
			return fhir.Response{}, service.BadField("from", "must be a day, yyyy-mm-dd")
		}
		last, ok := calendar.ParseDay(query["to"])
		if !ok || last < first {
			return fhir.Response{}, service.BadField("to", "must be a day, yyyy-mm-dd, and not before from")
		}
		f, err := statisticsOf(ctx, s.env, first, last)
		if err != nil {
			return fhir.Response{}, err
		}
		return service.JSONResponse(200, f)
	})
}
