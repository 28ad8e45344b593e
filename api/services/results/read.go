package results

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const (
	readPrefix = "/patient-data-manager/FHIR/R4"
	// A page ends after pageSize reports, or once it has pageBytes.
	pageSize, pageBytes = 200, 4 << 20
)

// NewReading returns the service that serves stored results.
func NewReading(env *service.Env) service.Module {
	s := &server{env: env}
	rule := func(operation string) access.Rule {
		return access.Rule{Operation: operation, APIs: []string{"pathology"}, Patient: access.OwnRecord, Proxy: true,
			Worker: access.Open, Application: access.Conditional, Privileged: access.Conditional}
	}
	return service.Module{
		Name:    "results",
		Records: s.recordTypes(),
		API: service.API{
			Prefix: readPrefix, ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.LaboratoryResultsServer](s,
				vertebrav1.RegisterLaboratoryResultsServer, vertebrav1.RegisterLaboratoryResultsHandlerServer),
		},
		Access: rest.Access(access.Policy{rule("ReadResult"), rule("SearchResults")}),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
		Hooks: service.Hooks{
			Notify: notify, NotifyWorkflow: workflow,
		},
	}
}

type server struct {
	vertebrav1.UnsafePathologyServer
	vertebrav1.UnsafeLaboratoryResultsServer
	env        *service.Env
	findSender sender.Lookup
	index      matching.Index
}

func (s *server) documentURL(id string) string {
	return s.env.Server.BaseURL() + readPrefix + "/Bundle/" + id
}

// ReadResult implements vertebrav1.LaboratoryResultsServer.
func (s *server) ReadResult(ctx context.Context, r *vertebrav1.ReadResourceRequest) (*httpbody.HttpBody, error) {
	op, id := service.Operation{Name: "ReadResult"}, r.GetId()
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		n, err := rest.Locate(ctx, c.View, alias.Name{Kind: aliasKind, ID: id})
		if err != nil {
			return none, err
		}
		return c.Read(ctx, record.Subject(n), func(r record.Reader) (fhir.Response, error) {
			p, err := people.Resolve(ctx, people.ViewFunc(c.View).WithView(r, n), c.Caller(), n, nil)
			if err != nil {
				return none, err
			}
			res, version, err := results.Get(r, results.Key(record.Subject(n), id))
			if err != nil {
				return none, err
			}
			res, visible, err := s.visibleTo(ctx, c.Caller())(res)
			isPerson := c.Caller().Mode == access.Patient || c.Caller().Mode == access.HealthcareWorker
			switch {
			case err != nil:
				return none, err
			case p.OtherPatient:
				return none, rest.OtherPatient()
			case version == 0 || p.Invalidated || !visible && isPerson:
				return none, rest.NotFound(aliasKind)
			case !visible:
				return none, rest.Forbidden("An application may read only the results that its organisation requested")
			}
			p.Restrictions, err = directory.NameCarers(ctx, s.env.Store.Within(directory.NamesAge), p.Restrictions)
			if err != nil {
				return none, err
			}
			body, err := res.document(r, p.Restrictions.ReadBy(c.Caller()))
			return fhir.Response{Status: 200, Version: res.Version, Body: body}, err
		})
	})
}

// SearchResults implements vertebrav1.LaboratoryResultsServer.
func (s *server) SearchResults(ctx context.Context, r *vertebrav1.SearchResultsRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "SearchResults"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		query, err := rest.Query(r, rest.PatientParameter, "code", "_count", "_after")
		n, badNumber := rest.ParseNumber(query[rest.PatientParameter], rest.PatientParameter)
		if err = cmp.Or(err, badNumber); err != nil {
			return none, err
		}
		list := paging.List{Name: []string{op.Name, string(n), query["code"]}, Invalid: rest.BadCursor()}
		page, err := s.env.Pager.Parse(ctx, list, rest.Values(query), pageSize)
		if err != nil {
			return none, err
		}
		return c.Read(ctx, record.Subject(n), func(r record.Reader) (fhir.Response, error) {
			bundle, err := s.search(ctx, people.ViewFunc(c.View).WithView(r, n), c.Caller(), n, query["code"], page)
			return fhir.Response{Status: 200, Body: bundle.JSON()}, err
		})
	})
}

// search returns one page of a patient's results, the last stored first.
func (s *server) search(ctx context.Context, view people.ViewFunc, caller access.Caller, n fhir.Number,
	code string, page paging.Request) (b fhir.Bundle, err error) {
	byPosition, hasResults, visible := map[string]result{}, false, s.visibleTo(ctx, caller)
	p, err := people.Resolve(ctx, view, caller, n, func(r record.Reader, h people.Holder) error {
		return eachVisible(r, h.Number, visible, func(res result) (err error) {
			matches := code == ""
			hasResults = true
			if !matches {
				matches, err = res.hasCode(r, code)
			}
			if matches {
				byPosition[res.position()] = res
			}
			return cmp.Or(err, ctx.Err())
		})
	})
	switch {
	case err != nil:
		return b, err
	case p.OtherPatient:
		return b, rest.OtherPatient()
	case p.Invalidated || !p.Known && !hasResults:
		return b, rest.NotFound("patient")
	}
	p.Restrictions, err = directory.NameCarers(ctx, s.env.Store.Within(directory.NamesAge), p.Restrictions)
	if err != nil {
		return b, err
	}
	b.Total = len(byPosition)
	size, last := 0, page.Position
	for _, position := range slices.Backward(slices.Sorted(maps.Keys(byPosition))) {
		if last != "" && position >= last {
			continue
		}
		if len(b.Entries) == page.Count || size >= pageBytes {
			base := s.env.Server.BaseURL() + readPrefix + "/DiagnosticReport"
			b.Links, err = page.NextLink(ctx, base, paging.Cursor{Position: last})
			return b, err
		}
		res := byPosition[position]
		entry := fhir.Entry{FullURL: "urn:uuid:" + res.ID, Mode: "match"}
		err := view(ctx, record.Subject(res.Number), func(r record.Reader) (err error) {
			entry.Resource, err = s.diagnosticReport(r, res, p.Holder, caller)
			return err
		})
		if err != nil {
			return b, err
		}
		b.Entries, size, last = append(b.Entries, entry), size+len(entry.Resource), position
	}
	return b, nil
}

// diagnosticReport returns a result as searches show it.
func (s *server) diagnosticReport(r record.Reader, res result, survivor people.Holder,
	caller access.Caller) ([]byte, error) {
	report, err := res.report(r, survivor.Restrictions.ReadBy(caller))
	if err != nil {
		return nil, err
	}
	rest.Stamp(report, res.ID, res.Version, res.Last)
	report.Set("subject", rest.Reference(people.NumberSystem, string(survivor.Number)))
	report.Set("presentedForm", fhir.Array(fhir.Object("contentType", "application/fhir+json", "url", s.documentURL(res.ID))))
	return report.JSON(), nil
}

// readSection supplies the record search with whole documents.
func (s *server) readSection(ctx context.Context, c service.Call, r record.Reader, n fhir.Number,
	found func(service.Text) error) error {
	return people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, h people.Holder) error {
		return eachVisible(r, h.Number, s.visibleTo(ctx, c.Caller()), func(res result) error {
			body, err := res.document(r, nil)
			if err != nil {
				return err
			}
			return found(service.Text{Type: reportRule.Type, ID: res.ID, Date: rest.Instant(res.Last).Str(), JSON: body,
				Parties: res.parties()})
		})
	})
}

// readRecordPart supplies the whole record with the reports that a search would return.
func (s *server) readRecordPart(ctx context.Context, q service.RecordQuery, found func(service.Resource) error) error {
	survivor, err := people.HolderOf(q.Views[0].Current, q.Views[0].Number)
	for _, view := range q.Views {
		if err != nil {
			break
		}
		err = eachVisible(view.Current, view.Number, s.visibleTo(ctx, q.Call.Caller()), func(res result) error {
			key := results.Key(record.Subject(view.Number), res.ID)
			if !q.OnPage(key) {
				return nil
			}
			body, err := s.diagnosticReport(view.Current, res, survivor, q.Call.Caller())
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			return found(service.Resource{Type: reportRule.Type, ID: res.ID, Key: key, Body: body, Parties: res.parties()})
		})
	}
	return err
}
