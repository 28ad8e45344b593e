package bulk

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	prefix   = "/bulk-data/FHIR/R4"
	fhirJSON = "application/fhir+json"
	// maxBodyBytes bounds a request's body.
	maxBodyBytes = 1 << 20
)

// The scopes. A pseudonymised export requires exportScope followed by a colon and the domain.
const (
	exportScope = "bulk:export"
	groupScope  = "bulk:group"
	callScope   = "bulk:call"
)

var errorCodes = fhir.SpineCodes

// Pseudonyms derives the pseudonyms of one domain.
type Pseudonyms interface {
	Name() string
	// OfNumber returns the pseudonym of an NHS number, and ID that of a resource ID.
	OfNumber(n fhir.Number) string
	ID(resourceType, id string) string
}

// Config configures the service, and supplies what it needs from other services.
type Config struct {
	// Records lists the record types of the other services.
	Records service.Catalogue
	// OptedOut reports whether a number has a national data opt-out in the table record.Preferences.
	OptedOut func(record.Reader, fhir.Number) (bool, error)
	// Invite runs a transaction on a patient, and passes it the patient's preference for a category of invitation.
	Invite func(ctx context.Context, store service.Store, n fhir.Number, category fhir.Coding,
		fn func(tx *txn.Tx, declined bool, channel string) error) error
	// Domain returns a domain's pseudonyms, using the keys in at or, if that is nil, the current keys. It fails for an
	// unknown domain.
	Domain func(ctx context.Context, env *service.Env, name string, at people.ViewFunc) (Pseudonyms, error)
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	own := recordTypes()
	all := c.Records.With(nil, own...)
	s := &server{env: env, config: c, sources: all.Exports(), policy: all.Visibility(), encoder: newEncoder()}
	s.written = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "vertebra_bulk_resources_total", Help: "Resources that this node has written for exports and invitation rounds."})
	line := func(operation string, needs ...string) access.Rule {
		return access.Rule{Operation: operation, Application: access.Open, Privileged: access.Open, Scopes: needs}
	}
	jobs := []string{exportScope, exportScope + ":*", callScope}
	table := access.Policy{
		line("Export", jobs[:2]...), line("ExportGroup", jobs[:2]...), line("CallGroup", callScope),
		line("ReadJob", jobs...), line("DeleteJob", jobs...), line("ReadFile", jobs...),
		line("CreateGroup", groupScope), line("ReadGroup", groupScope), line("SearchGroups", groupScope), line("DeleteGroup", groupScope),
	}
	audits := []string{"CreateMeasure", "ReadMeasure", "SearchMeasures", "DeleteMeasure", "EvaluateMeasure"}
	for _, operation := range audits {
		table = append(table, line(operation, groupScope))
	}
	removals := recordRemovals(s.sources)
	return service.Module{
		Name:    "bulk",
		Records: own,
		API: service.API{
			Prefix: prefix, Routes: s.routes(), ContentTypes: []string{fhirJSON, "application/json"},
			Capability: capabilities(), PlainStatus: true,
		},
		Access: service.Access{
			Policy: table, SMARTTypes: slices.Sorted(maps.Keys(parameters)),
			Allow: func(operation string, caller access.Caller) error {
				if l := table.Rule(operation); !l.Allows(caller) {
					return errorCodes.Forbidden("This takes an application with the scope " + l.Scopes[0])
				}
				if slices.Contains(audits, operation) {
					if _, err := auditDomain(caller); err != nil {
						return err
					}
				}
				return allowSMART(operation, caller.SMART)
			},
		},
		Errors: service.ErrorFormat{
			Codes: errorCodes, RenderRoute: renderError,
			Unrouted: func(_, _ string, allowed []string, _ func() (access.Caller, error)) error {
				if allowed == nil {
					return notFound("path")
				}
				return errorCodes.MethodNotAllowed()
			},
			Mappings: []service.ErrorMapping{
				service.Contended("record.ErrMomentGone", service.Equals(record.ErrMomentGone), errorCodes.Coded(503, "transient", "SERVICE_UNAVAILABLE", "Service unavailable", "Try again")),
			},
		},
		Hooks: service.Hooks{
			Timers: map[record.Table]service.Timer{
				record.BulkPieces: expireRecord, record.BulkMembers: expireRecord, record.BulkNotes: expireRecord, record.Removals: expireRecord,
			},
			Tasks:    map[record.Table]service.Task{record.BulkJobs: s.due},
			TaskWork: map[record.Table]background.Kind{record.BulkJobs: background.Unmetered}, // each page is metered
			OnMutation: func(tx *txn.Tx, _ []people.Change, now time.Time) error {
				return cmp.Or(removals(tx, now), s.noteErasure(tx, now))
			},
			Seed:    s.seedMeasures,
			Metrics: []prometheus.Collector{s.written},
		},
	}
}

type server struct {
	env     *service.Env
	config  Config
	sources []service.ExportSpec
	// policy decides what exports and their filters see of each resource type.
	policy  visibility.Policy
	encoder *zstd.Encoder
	written prometheus.Counter
}

// call is an authorised request.
type call struct {
	service.HTTPCall
	caller access.Caller
}

func (s *server) routes() []service.Route {
	route := func(name, path string, writes bool, resp func(context.Context, call) error, methods ...string) service.Route {
		return service.Route{Name: name, Path: path, Writes: writes, Methods: methods, Streams: name == "ReadFile",
			Admit: func(ctx context.Context, c service.HTTPCall) (access.Caller, func(context.Context) error, error) {
				caller, err := c.Authorise(ctx)
				return caller, func(ctx context.Context) error { return resp(ctx, call{c, caller}) }, err
			}}
	}
	const get, post, del = "GET", "POST", "DELETE"
	return []service.Route{
		route("Export", "$export", true, s.export, get, post),
		route("Export", "Patient/$export", true, s.export, get, post),
		route("ExportGroup", "Group/*/$export", true, s.export, get, post),
		route("CallGroup", "Group/*/$call", true, s.callGroup, post),
		route("ReadJob", "jobs/*", false, s.readJob, get),
		route("DeleteJob", "jobs/*", true, s.deleteJob, del),
		route("ReadFile", "files/*/*", false, s.readFile, get),
		route("CreateGroup", "Group", true, s.createGroup, post),
		route("SearchGroups", "Group", false, s.searchGroups, get),
		route("ReadGroup", "Group/*", false, s.readGroup, get),
		route("DeleteGroup", "Group/*", true, groups.deleter(s.env), del),
		route("CreateMeasure", "Measure", true, s.createMeasure, post),
		route("SearchMeasures", "Measure", false, s.searchMeasures, get),
		route("EvaluateMeasure", "Measure/$evaluate-measure", true, s.evaluateMeasure, get, post),
		route("ReadMeasure", "Measure/*", false, s.readMeasure, get),
		route("DeleteMeasure", "Measure/*", true, measures.deleter(s.env), del),
		route("EvaluateMeasure", "Measure/*/$evaluate-measure", true, s.evaluateMeasure, get, post),
	}
}

// renderError renders an error as an OperationOutcome.
func renderError(f service.Failure) ([]byte, string) {
	var issue *fhir.Issue
	if !errors.As(f.Err, &issue) {
		kinds := map[int]string{401: "login", 403: "forbidden", 413: "too-long", 429: "throttled", 500: "exception", 503: "transient", 504: "timeout"}
		issue = &fhir.Issue{Severity: "error", Type: cmp.Or(kinds[f.Status], "invalid"), Diagnostics: f.Text}
	}
	return fhir.OutcomeJSON(issue), fhirJSON
}

// invalid, unsupported and notFound return client errors, which must not quote personal data.
func invalid(format string, a ...any) error {
	return errorCodes.Coded(400, "invalid", "INVALID_VALUE", "Provided value is invalid", fmt.Sprintf(format, a...))
}

func unsupported(format string, a ...any) *fhir.Issue {
	return errorCodes.Coded(400, "not-supported", "UNSUPPORTED_VALUE", "Unsupported value", fmt.Sprintf(format, a...))
}

func notFound(what string) error { return errorCodes.NotFound("There is no such " + what) }

// resource parses the request body, which must have the given resource type. It also returns the raw body.
func (c call) resource(resourceType string) (*fhir.Value, []byte, error) {
	return c.limitedResource(resourceType, maxBodyBytes, "1 MiB")
}

// limitedResource is like resource, for a body of at most maxBytes. The error message gives that size as limit.
func (c call) limitedResource(resourceType string, maxBytes int64, limit string) (*fhir.Value, []byte, error) {
	tooLong := errorCodes.Coded(413, "too-long", "INVALID_VALUE", "Provided value is invalid",
		"The body is larger than "+limit)
	body, done, err := c.Upload("", maxBytes, tooLong)
	if err != nil {
		return nil, nil, err
	}
	defer done()
	raw, err := io.ReadAll(body)
	if err != nil {
		return nil, nil, err
	}
	if len(raw) == 0 && resourceType == "Parameters" {
		return fhir.Object(), nil, nil
	}
	if sent := fhir.MediaType(c.Request().Header("Content-Type")); sent != fhirJSON && sent != "application/json" {
		return nil, nil, errorCodes.UnsupportedType(fhirJSON)
	}
	v, err := fhir.ParseJSON(raw)
	if err != nil {
		return nil, nil, invalid("The body is not JSON: %v", err)
	}
	if v.Get("resourceType").Str() != resourceType {
		return nil, nil, invalid("The body must be a resource of the type %s", resourceType)
	}
	return v, raw, nil
}

// newID returns the ID of a new job, group or measure. A retry with the same X-Request-ID gets the same ID.
func (s *server) newID(c call, body []byte) (string, error) {
	var id [16]byte
	if request := c.Request().Header("X-Request-ID"); request != "" {
		sum := service.NewRequestID(c.caller.Application, c.Request().Method(), c.Request().Path()+"?"+c.Request().Query().Encode(), request, body)
		return fmt.Sprintf("%x", sum[:len(id)]), nil
	}
	_, err := io.ReadFull(s.env.Random, id[:])
	return fmt.Sprintf("%x", id), err
}

// encoded returns the JSON of a value that cannot fail to encode.
func encoded(value any) []byte {
	body, _ := json.Marshal(value)
	return body
}

// capabilities returns the parts of the CapabilityStatement that the routes do not determine.
func capabilities() capability.Details {
	const standard = "http://hl7.org/fhir/uv/bulkdata/"
	return capability.Details{
		Name: "BulkData", Description: "Vertebra bulk data", Instantiates: standard + "CapabilityStatement/bulk-data",
		Parameters: map[string][]string{"Group": {"name"}, "Measure": {"name"}},
		Definitions: map[string]string{
			"$export":         standard + "OperationDefinition/export",
			"Patient/$export": standard + "OperationDefinition/patient-export",
			"Group/*/$export": standard + "OperationDefinition/group-export",

			"Measure/$evaluate-measure":   "http://hl7.org/fhir/OperationDefinition/Measure-evaluate-measure",
			"Measure/*/$evaluate-measure": "http://hl7.org/fhir/OperationDefinition/Measure-evaluate-measure",
		},
	}
}
