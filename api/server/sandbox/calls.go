package sandbox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/access"
)

// lastYear limits the clock, because Unix nanoseconds overflow in 2262.
const lastYear = 2250

// clock advances the cluster's clock, or resets both the data and the clock.
func (c Config) clock(ctx context.Context, r *http.Request) (any, error) {
	var request struct {
		Advance Duration `json:"advance"`
		Reset   bool     `json:"reset"`
	}
	if err := read(r, &request); err != nil {
		return nil, err
	}
	if advance := time.Duration(request.Advance); !request.Reset && c.Clock.Now().Add(advance).Year() > lastYear {
		return nil, fieldError("advance", fmt.Sprintf("time ends with the year %d; reset it", lastYear))
	}
	if request.Reset {
		if err := c.resetAll(ctx); err != nil {
			return nil, err
		}
	}
	if request.Advance > 0 {
		if err := c.Clock.Advance(ctx, time.Duration(request.Advance)); err != nil {
			return nil, err
		}
	}
	if err := c.Store.WaitVisible(ctx); err != nil {
		return nil, err
	}
	return map[string]string{"now": c.Clock.Now().UTC().Format(time.RFC3339)}, nil
}

// resetAll deletes the data and returns to real time. The first deletion removes the work that is due. A shard's
// timestamps never decrease until its data is deleted, so the second one follows once every node has the new time.
func (c Config) resetAll(ctx context.Context) error {
	for _, step := range []func(context.Context) error{c.Store.Reset, c.Clock.Reset, c.Store.WaitVisible, c.Store.Reset} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// maxTokenSeconds is the longest lifetime that a token can be given: ten years.
const maxTokenSeconds = 10 * 365 * 24 * 60 * 60

// token makes a token for a persona.
func (c Config) token(ctx context.Context, r *http.Request) (any, error) {
	var request struct {
		Persona   string   `json:"persona"`
		Roles     []string `json:"roles"`
		ODS       string   `json:"ods"`
		Scopes    []string `json:"scopes"`
		ExpiresIn *int     `json:"expires_in"`
	}
	if err := read(r, &request); err != nil {
		return nil, err
	}
	caller, ok := access.PersonaCaller(request.Persona)
	if !ok {
		return nil, fieldError("persona", "is none of "+strings.Join(access.Personas(), ", "))
	}
	if request.Roles != nil {
		caller.Roles = request.Roles
	}
	if request.ODS != "" {
		caller.Organisation = request.ODS
	}
	if request.Scopes != nil {
		caller = caller.WithScopes(request.Scopes)
	}
	resp := map[string]any{"token_type": "Bearer"}
	if seconds := request.ExpiresIn; seconds != nil {
		if *seconds < 1 || *seconds > maxTokenSeconds {
			return nil, fieldError("expires_in", fmt.Sprintf("is a number of seconds from 1 to %d", maxTokenSeconds))
		}
		caller.Expires = c.Clock.Now().Add(time.Duration(*seconds) * time.Second)
		resp["expires_in"] = *seconds
	}
	token, err := access.NewToken(c.Random)
	if err != nil {
		return nil, err
	}
	token = access.TokenFor(caller, token)
	if err := c.Tokens.PutToken(ctx, access.TokenID(token), caller); err != nil {
		return nil, err
	}
	resp["access_token"] = token
	return resp, nil
}

// application registers an application.
func (c Config) application(ctx context.Context, r *http.Request) (any, error) {
	const maxKeys = 20
	var application Application
	if err := read(r, &application); err != nil {
		return nil, err
	}
	switch {
	case application.APIKey == "":
		return nil, fieldError("apiKey", "is required")
	case len(application.APIKey) > 100 || len(application.Name) > 200 || len(application.Keys) > maxKeys:
		return nil, fieldError("", "apiKey, name or keys too long")
	}
	err := c.Applications.PutApplication(ctx, application)
	if errors.Is(err, access.ErrBadClient) {
		err = fieldError("keys", err.Error())
	}
	return struct{}{}, err
}

// MaxListed limits the patients in one response.
const MaxListed = 1000

// patients lists some of the synthetic people.
func (c Config) patients(ctx context.Context, r *http.Request) (any, error) {
	n := 20
	if text := r.URL.Query().Get("n"); text != "" {
		var err error
		if n, err = strconv.Atoi(text); err != nil || n < 1 || n > MaxListed {
			return nil, fieldError("n", "is a number from 1 to 1000")
		}
	}
	people, err := c.People(ctx, n)
	if people == nil {
		people = []Person{} // encode as [], not null
	}
	return map[string][]Person{"patients": people}, err
}

// fault injects a fault into a node.
func (c Config) fault(ctx context.Context, r *http.Request) (any, error) {
	var request Fault
	if err := read(r, &request); err != nil {
		return nil, err
	}
	switch request.Kind {
	case kindUnavailable, kindLoseResponse:
		if request.Count != nil && *request.Count < 0 {
			return nil, fieldError("count", "cannot be negative")
		}
		if request.Delay != 0 {
			return nil, fieldError("delay", "applies only to slow-disk")
		}
	case "stop", "start", "isolate", "heal", "slow-disk":
		if request.Node == "" {
			return nil, fieldError("node", "is required")
		}
		if request.Count != nil {
			return nil, fieldError("count", "applies only to unavailable and lose-response")
		}
	default:
		return nil, fieldError("kind", "is stop, start, isolate, heal, slow-disk, unavailable or lose-response")
	}
	return struct{}{}, c.Fault(ctx, request)
}
