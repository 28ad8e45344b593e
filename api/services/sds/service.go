package sds

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const (
	prefix   = "/spine-directory/FHIR/R4"
	fhirJSON = "application/fhir+json"
)

// Config connects the service to the other registries.
type Config struct {
	// IsApplication reports whether an API key is accepted.
	IsApplication func(ctx context.Context, apiKey string) (bool, error)
	// Owner returns the organisation to which "vertebra access org add" has assigned an ASID, or "".
	Owner func(r record.Reader, asid string) (string, error)
	// If set, CheckAddress replaces the rule that addresses use https. It is for the sandbox.
	CheckAddress func(*url.URL) error
}

type server struct {
	Config
	env *service.Env
}

// New returns the service's module.
func (c Config) New(env *service.Env) service.Module {
	s := &server{c, env}
	const reason = "an API key is enough"
	// The two routes receive every request, because the API key is checked before the path and the method.
	get := []string{"GET"}
	return service.Module{
		Name:    "systems",
		Records: recordTypes(),
		API: service.API{Prefix: prefix, Routes: []service.Route{
			{Name: "SearchEndpoints", Methods: get, Path: endpoint, Admit: s.admit,
				Match: service.MatchPath(func(path string) bool { return resourceTypeOf(path) == endpoint })},
			{Name: "SearchDevices", Methods: get, Path: device, Admit: s.admit, Match: service.MatchPath(func(string) bool { return true })},
		}},
		Access: service.Access{Policy: access.Policy{
			{Operation: "SearchEndpoints", NoTokenReason: reason}, {Operation: "SearchDevices", NoTokenReason: reason},
		}},
		Errors: service.ErrorFormat{Render: renderError, RenderRoute: renderError,
			Unrouted: func(string, string, []string, func() (access.Caller, error)) error { return wrongMethod() }},
		Hooks: service.Hooks{Seed: seedSystems, Admin: s.adminCalls()},
	}
}

func resourceTypeOf(path string) string { return strings.Trim(strings.TrimPrefix(path, prefix), "/") }

// admit accepts a known API key or any valid token.
func (s *server) admit(ctx context.Context, c service.HTTPCall) (access.Caller, func(context.Context) error, error) {
	handle := func(ctx context.Context) error { return s.search(ctx, c) }
	if key := c.Request().Header("apikey"); key != "" && len(key) <= access.MaxAPIKeyBytes {
		if known, err := s.IsApplication(ctx, key); err != nil {
			return access.Caller{}, nil, err
		} else if known {
			return access.Caller{Mode: modeAPIKey, Application: key}, handle, nil
		}
	}
	caller, err := c.Identify(ctx)
	if service.Is[*access.AuthError](err) {
		return access.Caller{}, nil, reject(401, "Send a registered apikey header or an access token")
	}
	return caller, handle, err
}

// modeAPIKey marks a caller who has only named an application. Such requests do not use up the application's own limits.
const modeAPIKey access.Mode = "api-key"

func (s *server) search(ctx context.Context, c service.HTTPCall) error {
	request := c.Request()
	resourceType := resourceTypeOf(request.Path())
	switch {
	case resourceType != device && resourceType != endpoint:
		return reject(404, "The paths are /Device and /Endpoint")
	case request.Method() != "GET":
		c.Response().SetHeader("Allow", "GET")
		return wrongMethod()
	case !acceptsJSON(strings.Join(request.Headers()["Accept"], ",")):
		return reject(406, "The Accept header must allow "+fhirJSON)
	}
	q, err := parseSearch(resourceType, request.Query())
	if err != nil {
		return err
	}
	base := request.Origin() + prefix + "/" + resourceType
	bundle := fhir.Bundle{KeepEmptyEntry: true, Links: []fhir.Link{{Relation: "self", URL: base + "?" + request.Query().Encode()}}}
	err = s.env.Store.Within(directory.MaxAge)(ctx, directory.Subject, func(r record.Reader) error {
		resources, err := q.run(r)
		for _, v := range resources {
			bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: base + "/" + v.Get("id").Str(), Mode: "match", Value: v})
		}
		bundle.Total = len(resources)
		return err
	})
	if err == nil {
		c.Response().Send(200, fhirJSON, bundle.JSON())
	}
	return err
}

func acceptsJSON(accept string) bool {
	return accept == "" || slices.ContainsFunc(strings.Split(accept, ","), func(item string) bool {
		return slices.Contains([]string{fhirJSON, service.PlainJSON, "application/*", "*/*"}, fhir.MediaType(item))
	})
}

// errorCodes holds the issue type, the Spine error code and its text of each status.
var errorCodes = map[int]struct{ issueType, code, display string }{
	400: {"required", "BAD_REQUEST", "Bad Request"},
	401: {"forbidden", "ACCESS_DENIED", "Unauthorized"},
	404: {"not-found", "NO_RECORD_FOUND", "Not Found"},
	405: {"not-supported", "NOT_IMPLEMENTED", "Method Not Allowed"},
	406: {"not-supported", "MISSING_OR_INVALID_HEADER", "Not Acceptable"},
	429: {"throttled", "TOO_MANY_REQUESTS", "Too Many Requests"},
	500: {"exception", "INTERNAL_SERVER_ERROR", "Internal Server Error"},
	503: {"transient", "SERVICE_UNAVAILABLE", "Service Unavailable"},
}

func reject(status int, diagnostics string) *fhir.Issue {
	codes, known := errorCodes[status]
	if !known {
		codes = errorCodes[status/100*100]
	}
	return &fhir.Issue{Status: status, Severity: "error", Type: codes.issueType, Diagnostics: diagnostics, Coding: fhir.Coding{
		System: "https://fhir.nhs.uk/STU3/ValueSet/Spine-ErrorOrWarningCode-1", Code: codes.code, Display: codes.display,
	}}
}

func wrongMethod() error { return reject(405, "Only GET is supported") }

func renderError(f service.Failure) (body []byte, contentType string) {
	return fhir.OutcomeJSON(reject(f.Status, f.Text)), fhirJSON
}
