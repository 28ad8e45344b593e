package recall

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

// ErrNotPrepared means that a recall would miss patients, because a backfill is still running.
var ErrNotPrepared = errors.New("recall: older records are being prepared")

// Source is a table that records doses. It must satisfy record.Table.FeedsRecallIndex.
type Source struct {
	Table record.Table
	Doses service.AdministrationsFunc
	// Type is the resource type whose visibility rule covers the records.
	Type string
	// If set, Backfill names the backfill that completes the table's older records.
	Backfill string
}

// Config holds what recalls need from the other services.
type Config struct {
	// Records lists the record types of the other services. Changing which of them a recall finds requires a new
	// documentFormat.
	Records service.Catalogue
}

// visibleSources returns all sources, limited to the records whose visibility rule allows recalls. Both the search index
// and the response are built from them.
func (c Config) visibleSources() []Source {
	var all []Source
	for _, t := range c.Records {
		if r := t.Recall; r.Administrations != nil {
			all = append(all, Source{Table: t.Table, Doses: r.Administrations, Type: r.Type, Backfill: r.Backfill})
		}
	}
	all = append(all, Source{Table: record.Activities, Doses: activityDoses})
	rules := c.Records.Visibility()
	for i, source := range all {
		all[i].Doses = func(rec record.Record) []service.Administration {
			resourceType := source.Type
			if source.Table == record.Activities {
				resourceType = activityType(rec)
			}
			if !rules.Rule(resourceType).Allows(visibility.Recall, people.Unrestricted) {
				return nil
			}
			return source.Doses(rec)
		}
	}
	return all
}

// policy is the access policy. A user's token has no application scopes, so the API's scopes are accepted too.
var policy = access.Policy{{Operation: "FindRecipients", Worker: access.Open, Application: access.Open, Privileged: access.Open,
	Scopes: append(access.APIScopes("recall"), "recall:read")}}

// New returns the recall service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, sources: c.visibleSources()}
	documents := map[record.Table]func(record.Record) index.Document{}
	for _, source := range s.sources {
		documents[source.Table] = func(rec record.Record) index.Document { return documentOf(source.Doses(rec)) }
	}
	return service.Module{
		Name: "recall",
		API: service.API{
			Prefix: "/recall/v1", ContentTypes: []string{service.PlainJSON},
			Proto: service.Bind[vertebrav1.RecallServer](s,
				vertebrav1.RegisterRecallServer, vertebrav1.RegisterRecallHandlerServer),
		},
		Access: service.Access{Policy: policy, Allow: func(operation string, caller access.Caller) error {
			if !policy.Rule(operation).Allows(caller) {
				return fhir.SpineCodes.Forbidden("A recall takes an application or a healthcare worker with the scope recall:read")
			}
			return nil
		}},
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes, Mappings: []service.ErrorMapping{{
			Name: "recall.ErrNotPrepared", Is: service.Equals(ErrNotPrepared), Retry: 5 * time.Second,
			Issue: func(error) *fhir.Issue {
				return fhir.GenericError(503, "transient", "Records from before the upgrade are being prepared for recalls")
			},
		}}},
		Storage: service.Storage{
			Queries: map[string]index.QueryMaker{
				queryName: makeQuery, deviceQueryName: makeQuery,
			},
			RecallIndex: service.RecallIndex{Profile: profile(), Documents: documents},
		},
	}
}

type server struct {
	vertebrav1.UnsafeRecallServer
	env     *service.Env
	sources []Source
	// backfilled caches that all backfills have finished.
	backfilled atomic.Bool
}

// FindRecipients implements vertebrav1.RecallServer.
func (s *server) FindRecipients(ctx context.Context, r *vertebrav1.FindRecipientsRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "FindRecipients", Dated: true}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		asked, err := parseRequest(service.Parameters(r))
		var after int64
		if err == nil {
			after, err = s.env.Pager.OpenNumber(ctx, asked.list(), asked.after)
		}
		if err == nil {
			err = s.checkBackfills(ctx)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		began := s.env.Now()
		found, err := c.Search(ctx, asked.query())
		switch {
		case found.TooMany:
			return fhir.Response{}, tooMany()
		case err != nil:
			return fhir.Response{}, err
		}
		listed, err := s.recipients(ctx, found, asked.criteria)
		if err != nil {
			return fhir.Response{}, err
		}
		everybody, caller := len(listed), c.Caller()
		backOffice := caller.Mode == access.HealthcareWorker && slices.Contains(caller.Roles, access.BackOfficeRole)
		listed = slices.DeleteFunc(listed, func(person []hit) bool {
			_, numbered := fhir.ParseNumber(string(person[0].number))
			return !numbered || !backOffice && isWithheld(person)
		})
		page := struct {
			AsOf     string      `json:"asOf"`
			Total    int         `json:"total"`
			Withheld int         `json:"withheld"`
			People   []recipient `json:"people"`
			Next     string      `json:"next,omitempty"`
		}{AsOf: began.Add(-found.Age).UTC().Format("2006-01-02T15:04:05.000Z"), Total: len(listed), Withheld: everybody - len(listed)}

		last := fhir.Number(fmt.Sprintf("%010d", after))
		listed = slices.DeleteFunc(listed, func(person []hit) bool { return person[0].number <= last })
		if len(listed) > asked.limit {
			listed = listed[:asked.limit]
			if page.Next, err = s.env.Pager.SealNumber(ctx, asked.list(), listed[asked.limit-1][0].number); err != nil {
				return fhir.Response{}, err
			}
		}
		page.People = make([]recipient, len(listed))
		err = service.Parallel(ctx, len(listed), maxConcurrentReads, func(ctx context.Context, i int) (err error) {
			page.People[i], err = s.describe(ctx, found.View, asked.criteria, listed[i])
			return err
		})
		if err != nil {
			return fhir.Response{}, err
		}
		page.People = slices.DeleteFunc(page.People, func(one recipient) bool { return one.Withheld && !backOffice })
		late := len(listed) - len(page.People)
		page.Total, page.Withheld = page.Total-late, page.Withheld+late
		for _, one := range page.People {
			c.Audit().AddPatient(record.Subject(one.Number))
		}
		return service.JSONResponse(200, page)
	})
}

// checkBackfills returns ErrNotPrepared until the backfills of all sources have finished.
func (s *server) checkBackfills(ctx context.Context) error {
	for _, source := range s.sources {
		if source.Backfill == "" || s.backfilled.Load() {
			continue
		}
		if done, err := s.env.Cluster.Backfilled(ctx, source.Backfill); err != nil {
			return err
		} else if !done {
			return ErrNotPrepared
		}
	}
	s.backfilled.Store(true)
	return nil
}

func tooMany() error {
	return fhir.GenericError(400, "too-costly", fmt.Sprintf("More than %d people, or too many records, fit. Give both from and to, at most a year apart, "+
		"and ask for one period after the other; or give both lot and medicine", maxPatients))
}
