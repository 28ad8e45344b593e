package retrieval

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// jwtLifetime is the lifetime of the JWTs that the node writes for users.
const jwtLifetime = 5 * time.Minute

// admitUser admits a healthcare worker who opens a document with an access token, as the record view does. It builds the
// request that the user's system would have sent, which then passes the same checks. None of the user's headers is sent.
func (s *server) admitUser(ctx context.Context, c service.HTTPCall) (access.Caller, func(context.Context) error, error) {
	caller, err := c.Authorise(ctx)
	if err != nil {
		return caller, nil, err
	}
	id, err := uuid.NewRandomFromReader(s.env.Random)
	if err != nil {
		return caller, nil, err
	}
	trace := cmp.Or(c.Request().Header("X-Request-ID"), id.String())
	c.Relay().Describe(retrieveDocument, trace, false)
	query, err := service.Query(c.Request().Query(), "url", "custodian")
	if err != nil || query["url"] == "" || query["custodian"] == "" {
		return caller, nil, reject(http.StatusBadRequest, "The parameters are url and custodian, and both are required")
	}
	// A system that has an fqdn always needs its certificate. One without is identified by its application's token.
	isCaller := func(system directory.System) bool {
		return system.Application == caller.Application &&
			(system.FQDN == "" && s.env.Server.Strict() || s.isCaller(c.Relay().Incoming(), system))
	}
	q := &request{method: http.MethodGet, target: query["url"], header: http.Header{}, interaction: directory.DocumentInteraction}
	now := s.env.Now()
	err = s.viewDirectory(ctx, func(r record.Reader) error {
		from, err := findSender(r, caller.Organisation, isCaller)
		if err != nil {
			return err
		}
		to, err := findReceiver(r, query["custodian"], q.target, now)
		if err != nil {
			return err
		}
		q.header.Set(headerFrom, from)
		q.header.Set(headerTo, to)
		q.header.Set(headerInteraction, q.interaction)
		q.header.Set(headerTrace, trace)
		q.header.Set(headerAuthorization, "Bearer "+userJWT(caller, from, s.env.Server.BaseURL(), q.target, now))
		auditSystems(c, q)
		return q.route(r, now, isCaller)
	})
	return caller, func(ctx context.Context) error { return s.serve(ctx, c, q) }, err
}

// findSender returns the ASID of the caller's system for retrieving documents.
func findSender(r record.Reader, organisation string, isCaller func(directory.System) bool) (string, error) {
	systems, err := directory.SystemsOf(r, organisation)
	i := slices.IndexFunc(systems, func(s directory.System) bool {
		_, listed := s.Interaction(directory.DocumentInteraction)
		return listed && isCaller(s)
	})
	if err != nil || i < 0 {
		return "", cmp.Or(err, forbidden("Your organisation has no system that may retrieve documents through this application"))
	}
	return systems[i].ASID, nil
}

// findReceiver returns the ASID of the system that serves a target for a custodian, or for one of its successors. It
// prefers the latest successor, because a closed organisation's system may still be registered.
func findReceiver(r record.Reader, custodian, target string, now time.Time) (string, error) {
	custodian, _, _ = strings.Cut(strings.ToUpper(custodian), ".")
	codes, err := directory.WithSuccessors(r, custodian, now)
	if err != nil {
		return "", err
	}
	for _, code := range slices.Backward(codes) {
		systems, err := directory.SystemsOf(r, code)
		if err != nil {
			return "", err
		}
		for _, s := range systems {
			endpoint, _ := s.Interaction(directory.DocumentInteraction)
			if _, under := directory.ResolveTarget(endpoint.Address, target); under {
				return s.ASID, nil
			}
		}
	}
	return "", forbidden("The organisation that holds this document has not registered its address")
}

// userJWT returns the unsigned JWT that tells a provider which user is asking.
func userJWT(caller access.Caller, asid, issuer, target string, now time.Time) string {
	const system = "https://fhir.nhs.uk/Id/"
	user := system + "sds-user-id|" + caller.User
	payload, _ := json.Marshal(map[string]any{ // strings and numbers
		"iss": issuer, "sub": user, "aud": directory.CanonicalURL(target), "iat": now.Unix(), "exp": now.Add(jwtLifetime).Unix(),
		"reason_for_request": "directcare", "scope": "patient/*.read", "requesting_user": user,
		"requesting_system":       system + "accredited-system|" + asid,
		"requesting_organization": system + "ods-organization-code|" + caller.Organisation,
	})
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none","typ":"JWT"}`)) + "." + encode(payload) + "."
}
