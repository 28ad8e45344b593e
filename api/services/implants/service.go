package implants

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const (
	prefix = "/implant-registry/FHIR/R4"
	// recordScope is the scope that an application needs for every operation.
	recordScope = "implants:record"
)

// New returns the implant registry.
func New(env *service.Env) service.Module {
	s := &server{env: env}
	return service.Module{
		Name:    "implants",
		Records: recordTypes(),
		API: service.API{
			Prefix: prefix, ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.ImplantsServer](s,
				vertebrav1.RegisterImplantsServer, vertebrav1.RegisterImplantsHandlerServer),
		},
		Access: permissions(),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
	}
}

func permissions() service.Access {
	apis := []string{"implant-registry"}
	write := func(operation string) access.Rule {
		return access.Rule{Operation: operation, APIs: apis, Scopes: []string{recordScope},
			Application: access.Open, Privileged: access.Open}
	}
	read := func(operation string) access.Rule {
		return access.Rule{Operation: operation, APIs: apis, Worker: access.Open, Patient: access.OwnRecord, Proxy: true,
			Application: access.Conditional, Privileged: access.Conditional}
	}
	policy := access.Policy{write("CreateImplant"), write("UpdateImplant"), read("ReadImplant"), read("SearchImplants")}
	common := rest.Access(policy)
	return service.Access{Policy: policy, Allow: func(operation string, caller access.Caller) error {
		if policy.Rule(operation).Verdict(caller.Mode) == access.Conditional && !slices.Contains(caller.Scopes, recordScope) {
			return rest.Forbidden("An application needs the scope " + recordScope)
		}
		return common.Allow(operation, caller)
	}}
}

type server struct {
	vertebrav1.UnsafeImplantsServer
	env *service.Env
}

func (s *server) url(id string) string {
	return s.env.Server.BaseURL() + prefix + "/" + resourceType + "/" + id
}

func keyOf(n fhir.Number, id string) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.Implants, Rest: id}
}

// implantSet holds a patient's records by ID.
type implantSet map[string]record.Record

// add adds the records under one NHS number.
func (all implantSet) add(r record.Reader, under people.Holder) error {
	for rec, err := range r.Scan(record.Subject(under.Number), record.Implants) {
		if err != nil {
			return err
		}
		if id := strings.Clone(rec.Key.Rest); id != "" {
			all[id] = record.Record{Key: keyOf(under.Number, id), Version: rec.Version, Body: bytes.Clone(rec.Body)}
		}
	}
	return nil
}

// listed returns the records that a search finds, the most recently implanted first.
func (all implantSet) listed() (texts []service.Text) {
	for id, rec := range all {
		if i := implant(rec.Body); i.counts() {
			texts = append(texts, service.Text{Type: resourceType, ID: id, Date: i.get("timingPeriod.start"), JSON: i})
		}
	}
	slices.SortFunc(texts, func(a, b service.Text) int { return cmp.Or(cmp.Compare(b.Date, a.Date), cmp.Compare(a.ID, b.ID)) })
	return texts
}

// show returns a stored record with the patient's surviving number and redaction.
func show(body []byte, p people.Patient, caller access.Caller) ([]byte, error) {
	resource, err := rest.Decode(body)
	if err != nil {
		return nil, err
	}
	resource.Get("subject").Get("identifier").Set("value", fhir.NewString(string(p.Number)))
	implantRule.Apply(p.Restrictions.ReadBy(caller), resource)
	return resource.JSON(), nil
}

// ReadImplant implements vertebrav1.ImplantsServer.
func (s *server) ReadImplant(ctx context.Context, r *vertebrav1.ReadResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadImplant"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		n, err := rest.Locate(ctx, c.View, alias.Name{Kind: resourceType, ID: r.GetId()})
		if err != nil {
			return none, err
		}
		all := implantSet{}
		p, err := rest.Resolve(ctx, c.View, c.Caller(), n, all.add)
		if err != nil {
			return none, err
		}
		rec, found := all[r.GetId()]
		if !found || !implantRule.Allows(visibility.Read, p.Security) {
			return none, rest.NotFound(resourceType)
		}
		p.Restrictions, err = directory.NameCarers(ctx, s.env.Store.Within(directory.NamesAge), p.Restrictions)
		if err != nil {
			return none, err
		}
		body, err := show(rec.Body, p, c.Caller())
		return fhir.Response{Status: 200, Version: rec.Version, Body: body}, err
	})
}

// SearchImplants implements vertebrav1.ImplantsServer.
func (s *server) SearchImplants(ctx context.Context, r *vertebrav1.SearchImplantsRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "SearchImplants"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		query, err := rest.Query(r, rest.PatientParameter)
		n, badNumber := rest.ParseNumber(query[rest.PatientParameter], rest.PatientParameter)
		if err = cmp.Or(err, badNumber); err != nil {
			return none, err
		}
		all := implantSet{}
		p, err := rest.Resolve(ctx, c.View, c.Caller(), n, all.add)
		if err != nil {
			return none, err
		}
		if !implantRule.Allows(visibility.Read, p.Security) {
			clear(all)
		}
		p.Restrictions, err = directory.NameCarers(ctx, s.env.Store.Within(directory.NamesAge), p.Restrictions)
		if err != nil {
			return none, err
		}
		var entries []fhir.Entry
		for _, text := range all.listed() {
			body, err := show(text.JSON, p, c.Caller())
			if err != nil {
				return none, err
			}
			entries = append(entries, fhir.Entry{FullURL: s.url(text.ID), Mode: "match", Resource: body})
		}
		return fhir.Response{Status: 200, Body: fhir.Bundle{Total: len(entries), Entries: entries}.JSON()}, nil
	})
}

// readSection supplies the record search with a patient's implants.
func readSection(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, found func(service.Text) error) error {
	all := implantSet{}
	if err := people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, all.add); err != nil {
		return err
	}
	for _, text := range all.listed() {
		if err := found(text); err != nil {
			return err
		}
	}
	return nil
}
