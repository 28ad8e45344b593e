package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/storage/record"
)

// Prefix is the base path of the sandbox routes.
const Prefix = "/sandbox/v1/"

// maxBodyBytes bounds a request: a seed of ten thousand people.
const maxBodyBytes = 64 << 20

// Store controls the cluster's data as a whole.
type Store interface {
	// Reset deletes all data, including the stored outcomes for retries. It keeps applications and tokens.
	Reset(ctx context.Context) error
	// WaitVisible returns when everything written before the call is readable and searchable
	// on every node.
	WaitVisible(ctx context.Context) error
}

// Clock is the cluster's clock.
type Clock interface {
	// Advance moves it forward and returns when every timer due by then has run.
	Advance(ctx context.Context, d time.Duration) error
	// Reset undoes all advances.
	Reset(ctx context.Context) error
	Now() time.Time
}

// Applications stores application registrations.
type Applications interface {
	// PutApplication returns when the application is known on every node.
	PutApplication(ctx context.Context, a Application) error
}

// Application is a registered application.
type Application struct {
	APIKey string `json:"apiKey"`
	Name   string `json:"name"`
	// Keys are JSON Web Keys.
	Keys []json.RawMessage `json:"keys"`
}

// Person holds the details needed to search for a synthetic patient.
type Person struct {
	NHSNumber string   `json:"nhsNumber"`
	Family    string   `json:"family"`
	Given     []string `json:"given"`
	BirthDate string   `json:"birthDate"`
}

// Fault describes a fault to inject into a node.
type Fault struct {
	// Node defaults to the node that received the request, if the fault affects requests.
	Node string `json:"node"`
	// Kind is stop, start, isolate, heal, slow-disk, unavailable or lose-response. Healing ends the other faults, but
	// does not start a stopped node.
	Kind string `json:"kind"`
	// Delay is the time added to each fsync of a slow disk.
	Delay Duration `json:"delay"`
	// If set, Count is the number of requests that fail, instead of one.
	Count *int `json:"count"`
}

// AffectsRequests reports whether the fault belongs to [RequestFaults].
func (f Fault) AffectsRequests() bool { return f.Kind == kindUnavailable || f.Kind == kindLoseResponse }

// ErrFault is wrapped by Config.Fault errors that are caused by an invalid request.
var ErrFault = errors.New("no such fault here")

// Config holds the handler's dependencies. Cluster, Store, Clock, Tokens and Random are required. A route whose
// optional dependency is nil returns 501.
type Config struct {
	// Cluster is where people are loaded.
	Cluster backend.Cluster
	// If set, NewRule replaces txn.Rule for a seed's transactions, so that the services' OnMutation hooks run.
	NewRule func(record.Subject, txn.Func) Rule
	// Seeders read the services' parts of a seed.
	Seeders      []service.Seeder
	Store        Store
	Clock        Clock
	Tokens       access.Tokens
	Applications Applications
	// If set, CheckAddress and ProviderURL supply the fields of service.Seed with those names.
	CheckAddress func(*url.URL) error
	ProviderURL  func() string
	// Adult generates the seed entry of a synthetic adult with the given NHS number.
	Adult func(number fhir.Number) []byte
	// People returns up to n of the synthetic people.
	People func(ctx context.Context, n int) ([]Person, error)
	// Fault injects a fault, and returns once it is in effect.
	Fault func(ctx context.Context, f Fault) error
	// Restore calls empty, and then loads what the first start of the sandbox would load.
	Restore func(ctx context.Context, empty func(context.Context) error) error
	// Remember receives the numbers of the patients that a seed generated, so that People can list them.
	Remember func(ctx context.Context, made []fhir.Number) error
	Random   io.Reader
}

// Handler returns the handler of everything under Prefix.
func Handler(c Config) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, present bool, resp func(context.Context, *http.Request) (any, error)) {
		if !present {
			resp = func(context.Context, *http.Request) (any, error) { return nil, errNotImplemented }
		}
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			value, err := resp(r.Context(), r)
			// A large restore outlasts the server's write timeout. The error means that there is no deadline.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
			write(w, value, err)
		})
	}
	handle("POST "+Prefix+"seed", true, c.seed)
	handle("POST "+Prefix+"clock", true, c.clock)
	handle("POST "+Prefix+"token", c.Tokens != nil, c.token)
	handle("POST "+Prefix+"applications", c.Applications != nil, c.application)
	handle("GET "+Prefix+"patients", c.People != nil, c.patients)
	handle("POST "+Prefix+"fault", c.Fault != nil, c.fault)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { write(w, nil, errNoSuchCall) })
	return withProvider(mux)
}

var (
	errNotImplemented = errors.New("this sandbox does not have that")
	errNoSuchCall     = errors.New("no such call: POST seed, clock, token, applications, fault; GET patients")
)

// fieldError returns the error for an invalid field.
func fieldError(field, reason string) error { return &service.SeedError{Field: field, Reason: reason} }

func write(w http.ResponseWriter, value any, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		w.WriteHeader(statusOf(err))
		value = map[string]string{"error": textOf(err)}
	}
	_ = json.NewEncoder(w).Encode(value) // the client may have disconnected
}

func statusOf(err error) int {
	switch {
	case errors.As(err, new(*service.SeedError)), errors.Is(err, ErrFault):
		return http.StatusBadRequest
	case errors.Is(err, errNotImplemented):
		return http.StatusNotImplemented
	case errors.Is(err, errNoSuchCall):
		return http.StatusNotFound
	}
	return http.StatusServiceUnavailable
}

// textOf returns an error's text, including an issue's diagnostics.
func textOf(err error) string {
	var issue *fhir.Issue
	if errors.As(err, &issue) && issue.Diagnostics != "" {
		return fmt.Sprintf("%s: %s", err, issue.Diagnostics)
	}
	return err.Error()
}

// read decodes a request's body strictly.
func read(r *http.Request, value any) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBodyBytes))
	if err != nil {
		return fieldError("", "the body is too large or incomplete")
	}
	return decode("", body, value)
}

// Rule is a transaction function.
type Rule = func(record.Reader) (record.Mutation, error)
