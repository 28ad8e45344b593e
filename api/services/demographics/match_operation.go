package demographics

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

// The match-grade extension and its codes.
const (
	extensionMatchGrade = "http://hl7.org/fhir/StructureDefinition/match-grade"
	gradeCertain        = "certain"
	gradeProbable       = "probable"
	gradePossible       = "possible"
)

// probableScore is the lowest score of a probable match. It is the matcher's threshold for a fuzzy match.
const probableScore = 0.85

// MatchPatient implements vertebrav1.DemographicsServer. Searches decide which patients the caller may find, and the
// matcher decides whether one of them is certain.
func (s *server) MatchPatient(ctx context.Context, r *vertebrav1.MatchPatientRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	op := service.Operation{Name: "MatchPatient", Admit: s.admission(ctx, OpMatch, "", body)}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		m, err := parseMatch(body.GetData(), c.Caller())
		if err != nil {
			return fhir.Response{}, err
		}
		single := c.Caller().Mode != access.HealthcareWorker
		hits, certain, err := s.match(ctx, c, m, !single && !m.onlyCertain)
		if err != nil {
			return fhir.Response{}, err
		}
		switch {
		case certain && (m.onlyCertain || single):
			hits = hits[:1]
		case m.onlyCertain:
			hits = nil
		case single && len(hits) > 1:
			return fhir.Response{}, issues.TooManyMatches()
		}
		hits = hits[:min(len(hits), m.count)]
		for _, h := range hits {
			c.Audit().AddPatient(record.Subject(h.Match.Subject))
		}
		set, err := Search{caller: c.Caller()}.bundleOf(hits, s.env.Server.BaseURL(), s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		if err := addGrades(set.Entries, hits, certain); err != nil {
			return fhir.Response{}, err
		}
		return fhir.Response{Status: 200, Body: set.JSON()}, nil
	})
}

// match returns the patients that the caller may find, best first, and reports whether the first is certain. If
// withNear is set, near matches follow the others.
func (s *server) match(ctx context.Context, c service.Call, m matchRequest, withNear bool) ([]Hit, bool, error) {
	matcher := matching.Matcher{Store: s.env.Store, Index: Index{}}
	matchExactly := sync.OnceValues(func() (matching.Result, error) { return matcher.MatchExactly(ctx, m.details) })
	if m.details.Number != "" {
		result, err := matchExactly()
		if err != nil {
			return nil, false, err
		}
		if result.Number == people.Invalidated { // a former identity must not lead to the new one
			return nil, false, nil
		}
	}
	hits, certain, err := s.gradedCandidates(ctx, c, m, matcher, matchExactly)
	if err != nil {
		return nil, false, err
	}
	if withNear {
		hits, err = s.appendNearMatches(ctx, c, m, hits)
	}
	return hits, certain, err
}

// gradedCandidates is match without near matches. matchExactly returns the matcher's result.
func (s *server) gradedCandidates(ctx context.Context, c service.Call, m matchRequest, matcher matching.Matcher,
	matchExactly func() (matching.Result, error)) (hits []Hit, certain bool, err error) {
	if hits, err = s.matchCandidates(ctx, c, m.searches); err != nil {
		return nil, false, err
	}
	if len(hits) == 0 && m.details.Number == "" { // the matcher can add a patient only by their NHS number
		return nil, false, nil
	}
	result, err := matchExactly()
	if err != nil {
		return nil, false, err
	}
	// Whether the details match a very restricted patient would confirm what a read hides.
	if result.Outcome != matching.Matched || result.Person.Security == people.VeryRestricted {
		return hits, false, nil
	}
	isMatched := func(h Hit) bool { return h.Match.Subject == string(result.Person.Number) }
	var best Hit
	if at := slices.IndexFunc(hits, isMatched); at >= 0 {
		best = hits[at]
	} else if result.Step == matching.CrossCheck { // the caller could read the patient by this NHS number
		match := index.Match{Subject: string(result.Person.Number)}
		if best, err = resolveHit(ctx, service.SearchResult{View: c.View}, match); err != nil {
			return nil, false, err
		}
	}
	standing, unread := people.AccessStatusOf(best.Record)
	if unread != nil || standing.IsUnusual() {
		return hits, false, nil
	}
	certain, err = matcher.IsCertain(ctx, m.details, result)
	if certain {
		best.Match.Score = 1
		return slices.Insert(slices.DeleteFunc(hits, isMatched), 0, best), true, err
	}
	if best.Match.Score == 0 { // no search has scored the patient
		best.Match.Score = probableScore
	}
	return ranked(append(hits, best)), false, err
}

// matchCandidates runs the searches, and returns each visible patient once, best first.
func (s *server) matchCandidates(ctx context.Context, c service.Call, searches []Search) (all []Hit, err error) {
	for _, search := range searches {
		hits, err := s.find(ctx, c, search)
		if err == nil {
			hits, err = search.visible(hits)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, hits...)
	}
	return ranked(all), nil
}

// addGrades adds the search mode and the match grade to the entries of a searchset of hits.
func addGrades(entries []fhir.Entry, hits []Hit, certain bool) error {
	for i := range entries {
		standing, err := people.AccessStatusOf(hits[i].Record)
		if err != nil {
			return err
		}
		grade := gradePossible
		switch {
		case certain && i == 0:
			grade = gradeCertain
		case hits[i].Match.Score >= probableScore && standing.Security != people.VeryRestricted:
			grade = gradeProbable
		}
		entries[i].Mode = "match"
		entries[i].SearchExtensions = fhir.Array(fhir.Object("url", extensionMatchGrade, "valueCode", grade))
	}
	return nil
}
