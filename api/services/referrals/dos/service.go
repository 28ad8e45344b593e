package dos

import (
	"context"
	"regexp"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const prefix = "/directory-of-services/FHIR/R4"

var idPattern = regexp.MustCompile(`^[A-Za-z0-9.-]{1,64}$`)

// New returns the Directory of Services.
func New(env *service.Env) service.Module {
	return service.Module{
		Name: "servicedirectory",
		Records: []service.RecordType{{
			Table: capacityTable.ID, Description: "capacities of healthcare services",
			Retention: service.KeptAsConfiguration(),
		}},
		API: service.API{
			Prefix: prefix, ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.ServiceDirectoryServer](&server{env: env},
				vertebrav1.RegisterServiceDirectoryServer, vertebrav1.RegisterServiceDirectoryHandlerServer),
		},
		Access: service.Access{Policy: access.Policy{{
			Operation: "FindServices", Worker: access.Open, Application: access.Open, Privileged: access.Open,
			Patient: access.Open, Proxy: true,
		}, {
			Operation: "ReadListedService", Worker: access.Open, Application: access.Open, Privileged: access.Open,
			Patient: access.Open, Proxy: true,
		}, {
			Operation: "SetCapacity",
			Worker:    access.Conditional, Application: access.Conditional, Privileged: access.Conditional,
		}}},
		Errors:  service.ErrorFormat{Codes: fhir.SpineCodes},
		Storage: service.Storage{Mirrors: newMirrors()},
	}
}

type server struct {
	vertebrav1.UnsafeServiceDirectoryServer
	env *service.Env
}

// FindServices implements vertebrav1.ServiceDirectoryServer.
func (s *server) FindServices(ctx context.Context, r *vertebrav1.FindServicesRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "FindServices"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		q, page, err := s.readQuery(ctx, r)
		if err != nil {
			return fhir.Response{}, err
		}
		found, err := Search(ctx, s.env, q)
		if err != nil {
			return fhir.Response{}, err
		}
		base, bundle := s.env.Server.BaseURL(), fhir.Bundle{Total: found.Total}
		for _, m := range found.Matches {
			entry := entryOf(m, c.Caller().Mode == access.Patient)
			entry.FullURL = base + prefix + "/" + resourceType + "/" + m.Resource.Get("id").Str()
			bundle.Entries = append(bundle.Entries, entry)
		}
		if found.Next != "" {
			bundle.Links, err = page.NextLink(ctx, base+prefix+"/"+resourceType, paging.Cursor{Position: found.Next})
		}
		return fhir.Response{Status: 200, Body: bundle.JSON()}, err
	})
}

// ReadListedService implements vertebrav1.ServiceDirectoryServer.
func (s *server) ReadListedService(ctx context.Context,
	r *vertebrav1.ReadListedServiceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadListedService"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		if !idPattern.MatchString(r.GetId()) {
			return fhir.Response{}, rest.NotFound(resourceType)
		}
		m, err := readListed(ctx, s.env, r.GetId())
		if err != nil {
			return fhir.Response{}, err
		}
		return fhir.Response{Status: 200, Body: entryOf(m, c.Caller().Mode == access.Patient).Value.JSON()}, nil
	})
}

// readQuery parses a search, looks up its postcode and opens its cursor.
func (s *server) readQuery(ctx context.Context,
	r *vertebrav1.FindServicesRequest) (q Query, page paging.Request, err error) {
	sent, err := rest.Query(r,
		append(criteria(), providerParameter, params.Format, paging.CountParameter, paging.AfterParameter)...)
	if err != nil {
		return q, page, err
	}
	if q, err = parseQuery(sent, s.env.Now()); err != nil {
		return q, page, err
	}
	if postcode := sent["postcode"]; postcode != "" {
		from, found, err := directory.Locate(ctx, s.env.Store.Within(directory.MaxAge), postcode)
		if err != nil {
			return q, page, err
		}
		if !found {
			return q, page, rest.Invalid("postcode is not in a sector or district that the directory lists")
		}
		q.From = &from
	}
	list := paging.List{Name: []string{"FindServices"}, Invalid: rest.BadCursor()}
	for _, name := range criteria() {
		list.Name = append(list.Name, sent[name])
	}
	if q.Provider != "" { // other cursors stay valid on nodes of earlier releases
		list.Name = append(list.Name, q.Provider)
	}
	page, err = s.env.Pager.Parse(ctx, list, rest.Values(sent), maxCount)
	q.After = page.Position
	return q, page, err
}

// SetCapacity implements vertebrav1.ServiceDirectoryServer.
func (s *server) SetCapacity(ctx context.Context, r *vertebrav1.SetCapacityRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "SetCapacity", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		next, err := parseCapacity(op.Body.Data, s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		if !idPattern.MatchString(r.GetId()) {
			return fhir.Response{}, rest.NotFound(resourceType)
		}
		organisation := rest.OrganisationOf(c.Caller())
		c.Request().OnBehalfOf(organisation)
		request := c.Request().ResourceID(r.GetId(), op.Body.Data)
		set := func(tx *txn.Tx) (fhir.Response, error) {
			body := next.parameters()
			tx.SetOutcome(request, record.Outcome{Status: 200, Subject: RegisterSubject, Note: body})
			return fhir.Response{Status: 200, Body: body}, setCapacity(tx, r.GetId(), organisation, next)
		}
		replay := func(_ record.Reader, o record.Outcome) (fhir.Response, error) {
			return fhir.Response{Status: 200, Body: o.Note}, nil
		}
		return c.Write(ctx, RegisterSubject, request, set, replay)
	})
}
