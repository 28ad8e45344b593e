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
		if err := c.Store.Reset(ctx); err != nil {
			return nil, err
		}
		if err := c.Clock.Reset(ctx); err != nil {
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

// token makes a token for a persona.
func (c Config) token(ctx context.Context, r *http.Request) (any, error) {
	var request struct {
		Persona string   `json:"persona"`
		Roles   []string `json:"roles"`
		ODS     string   `json:"ods"`
		Scopes  []string `json:"scopes"`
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
		caller.Scopes = request.Scopes
		caller = caller.WithPermissions()
	}
	token, err := access.NewToken(c.Random)
	if err != nil {
		return nil, err
	}
	token = access.TokenFor(caller, token)
	if err := c.Tokens.PutToken(ctx, access.TokenID(token), caller); err != nil {
		return nil, err
	}
	return map[string]string{"access_token": token, "token_type": "Bearer"}, nil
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

// maxPatients limits the patients in one response.
const maxPatients = 1000

// patients lists some of the synthetic people.
func (c Config) patients(ctx context.Context, r *http.Request) (any, error) {
	n := 20
	if text := r.URL.Query().Get("n"); text != "" {
		var err error
		if n, err = strconv.Atoi(text); err != nil || n < 1 || n > maxPatients {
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
	if request.Node == "" {
		return nil, fieldError("node", "is required")
	}
	switch request.Kind {
	case "stop", "start", "isolate", "heal", "slow-disk":
		return struct{}{}, c.Fault(ctx, request)
	}
	return nil, fieldError("kind", "is stop, start, isolate, heal or slow-disk")
}
