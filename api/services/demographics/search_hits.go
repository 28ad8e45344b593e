package demographics

import (
	"context"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// searchReads limits a search's concurrent reads from other nodes.
const searchReads = 16

// SearchPatients implements vertebrav1.DemographicsServer.
func (s *server) SearchPatients(ctx context.Context, r *vertebrav1.SearchPatientsRequest) (*httpbody.HttpBody, error) {
	query := params.WithoutFormat(service.Parameters(r))
	if isByIdentifier(query) {
		return s.findByIdentifier(ctx, query)
	}
	op := service.Operation{Name: "SearchPatients", Admit: s.admission(ctx, OpSearch, "", nil)}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		search, err := ParseSearch(query, c.Caller())
		if err != nil {
			return fhir.Response{}, err
		}
		hits, err := s.find(ctx, c, search)
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := search.Bundle(hits, s.env.Server.BaseURL(), s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		for _, h := range hits {
			c.Audit().AddPatient(record.Subject(h.Match.Subject))
		}
		return resp, nil
	})
}

// find runs a search and reads its matches. It omits a match whose record is missing, which can happen when the
// surviving number is in another shard with its own visible index, a match by a temporary identity, and a match by a
// contact detail that has ended.
func (s *server) find(ctx context.Context, c service.Call, search Search) ([]Hit, error) {
	query := search.Query()
	found, err := c.Search(prefetch.With(ctx, readHint), &query)
	if found.TooMany { // a search that is too broad to run also has an error
		return nil, search.tooMany()
	}
	if err != nil {
		return nil, err
	}
	hits, err := s.hits(ctx, found, &query, search.birth)
	if err != nil {
		return nil, err
	}
	current, now := hits[:0], s.env.Now()
	for _, h := range hits {
		if h.Record.Version == 0 || h.temporary {
			continue
		}
		outdated, err := search.IsOutdated(ctx, found.View, h, now)
		if err != nil {
			return nil, err
		}
		if !outdated {
			current = append(current, h)
		}
	}
	return current, nil
}

// hits reads the records of all matches of a query for patients who were born in a range. Local reads are sequential,
// because they cost less than starting a goroutine.
func (s *server) hits(ctx context.Context, found service.SearchResult, query *index.Query,
	born dateRange) (hits []Hit, err error) {
	hits = make([]Hit, len(found.Matches))
	read := func(ctx context.Context, i int) (err error) {
		hits[i], err = resolveHit(ctx, found, found.Matches[i])
		if err != nil {
			return err
		}
		hits[i].temporary, err = hits[i].isTemporary(ctx, found.View, query, born)
		return err
	}
	if found.Remote {
		return hits, service.Parallel(ctx, len(hits), searchReads, read)
	}
	for i := range hits {
		if err := read(ctx, i); err != nil {
			return nil, err
		}
	}
	return hits, nil
}

// isTemporary reports whether the query has found the patient only through a temporary identity that has been merged.
func (h Hit) isTemporary(ctx context.Context, view people.ViewFunc, query *index.Query, born dateRange) (bool, error) {
	if h.Record.Version == 0 {
		return false, nil
	}
	// A temporary identity has another birth date than its survivor, unless that is the 1 January of an estimate.
	birth := compactDate(fhir.StringField(h.Record.Body, "birthDate"))
	if birth != "" && born == (dateRange{birth, birth}) && !strings.HasSuffix(birth, "0101") {
		return false, nil
	}
	// Nearly every other hit matches by its own current details, and needs no further read.
	n := fhir.Number(h.Match.Subject)
	if _, own := query.Check(PersonDocument(Person{Number: n, Body: h.Record.Body, tidy: true})); own {
		return false, nil
	}
	return matching.FoundOnlyAsTemporary(ctx, view, n, func(r record.Reader, patient record.Record) (bool, error) {
		d, err := StoredDocument(r, patient, time.UnixMicro(patient.Time))
		if err != nil {
			return false, err
		}
		_, matches := query.Check(d)
		return matches, nil
	})
}

// resolveHit follows merges from a match to the surviving record, whose bytes outlive the view. It returns a zero Hit if
// there is none.
func resolveHit(ctx context.Context, found service.SearchResult, match index.Match) (Hit, error) {
	for range people.MaxHops {
		var rec record.Record
		err := found.View(ctx, record.Subject(match.Subject), func(r record.Reader) (err error) {
			rec, _, err = r.Get(people.Key(fhir.Number(match.Subject)))
			return err
		})
		if err != nil || rec.Version == 0 {
			return Hit{}, err
		}
		by, superseded := people.SupersededBy(rec)
		if !superseded {
			return Hit{Match: match, Record: rec}, nil
		}
		match.Subject = string(by)
	}
	return Hit{}, nil // a merge cycle must not fail the whole search
}
