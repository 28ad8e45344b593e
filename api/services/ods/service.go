package ods

import (
	"bufio"
	"context"
	"encoding/json"
	"maps"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const prefix = "/ORD/2-0-0"

type server struct {
	env       *service.Env
	catalogue *catalogue
}

// New returns the service's module.
func New(env *service.Env) service.Module {
	s := &server{env, newCatalogue()}
	routes := []service.Route{
		s.route("ReadOrganisation", "organisations/*", s.read),
		s.route("SearchOrganisations", "organisations", s.search),
		s.route("SyncOrganisations", "sync", s.sync),
		s.route("ListRoles", "roles", func(_ context.Context, c service.HTTPCall) error {
			return send(c, object{"Roles": renderRoles()})
		}),
	}
	var policy access.Policy
	for _, r := range routes {
		policy = append(policy, access.Rule{Operation: r.Name, NoTokenReason: "the data is public"})
	}
	return service.Module{
		Name:    "organisations",
		Records: recordTypes(),
		API:     service.API{Prefix: prefix, Routes: routes},
		Access:  service.Access{Policy: policy},
		Errors:  service.ErrorFormat{Render: renderError, RenderRoute: renderError, Unrouted: unrouted},
		Hooks: service.Hooks{Seed: s.seedDirectory, Admin: []service.AdminCall{
			{Pattern: "POST /admin/v1/directory/organisations", MaxBodyBytes: 8 << 20, Handle: s.load},
		}},
	}
}

func (s *server) route(name, path string, handle func(context.Context, service.HTTPCall) error) service.Route {
	return service.Route{Name: name, Path: path, Methods: []string{"GET"}, OpenData: true,
		Admit: func(_ context.Context, c service.HTTPCall) (access.Caller, func(context.Context) error, error) {
			return access.Caller{}, func(ctx context.Context) error { return handle(ctx, c) }, nil
		}}
}

func (s *server) view(ctx context.Context, fn func(record.Reader) error) error {
	return s.env.Store.Within(directory.MaxAge)(ctx, directory.Subject, fn)
}

func (s *server) read(ctx context.Context, c service.HTTPCall) error {
	var rendered object
	err := s.view(ctx, func(r record.Reader) error {
		o, err := directory.ReadOrganisation(r, c.Request().Arguments()[0])
		if err != nil {
			return err
		}
		if !o.Listed() {
			return fhir.GenericError(404, "not-found", "No organisation has this code")
		}
		rendered, err = renderOrganisation(r, o, s.env.Now())
		return err
	})
	if err != nil {
		return err
	}
	return send(c, object{"Organisation": rendered})
}

func (s *server) search(ctx context.Context, c service.HTTPCall) error {
	now, query, origin := s.env.Now(), c.Request().Query(), c.Request().Origin()
	q, err := parseSearch(query, now)
	if err != nil {
		return err
	}
	page, total := []object{}, 0
	err = s.view(ctx, func(r record.Reader) (err error) {
		var codes []string
		codes, total, err = s.catalogue.find(ctx, r, q)
		for _, code := range codes {
			o, err := directory.ReadOrganisation(r, code)
			if err != nil {
				return err
			}
			page = append(page, renderMatch(o, origin, now))
		}
		return err
	})
	if err != nil {
		return err
	}
	c.Response().SetHeader("X-Total-Count", strconv.Itoa(total))
	if next := q.offset + len(page); next < total {
		maps.DeleteFunc(query, func(name string, _ []string) bool { return strings.EqualFold(name, "Offset") })
		query.Set("Offset", strconv.Itoa(next))
		c.Response().SetHeader("Next-Page", origin+prefix+"/organisations?"+query.Encode())
	}
	return send(c, object{"Organisations": page})
}

// sync streams its response, which lists the whole directory after a first load.
func (s *server) sync(ctx context.Context, c service.HTTPCall) error {
	q, err := parseSync(c.Request().Query(), s.env.Now())
	if err != nil {
		return err
	}
	done, err := c.Download()
	if err != nil {
		return err
	}
	defer done()
	var listings []*listing
	err = s.view(ctx, func(r record.Reader) error {
		return s.catalogue.use(ctx, r, func(all []*listing) { listings = all })
	})
	if err != nil {
		return err
	}
	c.Response().SetHeader("Content-Type", service.PlainJSON)
	out := bufio.NewWriterSize(c.Response().Stream(200), 32<<10)
	// Codes need no escaping, so the rest of each item is encoded only once.
	item := strings.TrimSuffix(string(fhir.Object("OrgLink", link(c.Request().Origin(), "")).JSON()), `"}`)
	separator := ""
	_, _ = out.WriteString(`{"Organisations":[`) // Flush reports any error
	for i := range listings {
		if q.matches(listings[i]) {
			if _, err := out.WriteString(separator + item + listings[i].code + `"}`); err != nil {
				break
			}
			separator = ","
		}
	}
	_, _ = out.WriteString("]}")
	if out.Flush() != nil {
		return context.Canceled // the client has disconnected
	}
	return nil
}

func send(c service.HTTPCall, value object) error {
	body, err := json.Marshal(value)
	if err == nil {
		c.Response().Send(200, service.PlainJSON, body)
	}
	return err
}

func renderError(f service.Failure) (body []byte, contentType string) {
	body, _ = json.Marshal(object{"errorCode": f.Status, "errorText": f.Text}) // a number and a string
	return body, service.PlainJSON
}

func unrouted(_, _ string, allowed []string, _ func() (access.Caller, error)) error {
	if len(allowed) > 0 {
		return fhir.GenericError(405, "not-supported", "Only GET is supported")
	}
	return fhir.GenericError(404, "not-found", "The paths are /organisations, /sync and /roles")
}
