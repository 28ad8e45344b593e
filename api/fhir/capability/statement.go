package capability

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// The FHIR versions that services use.
const (
	R4   = "4.0.1"
	STU3 = "3.0.2"
)

// VersionOf returns the FHIR version of the service with the given prefix, or "" if it is not a FHIR service.
func VersionOf(prefix string) string {
	switch {
	case strings.HasSuffix(prefix, "/FHIR/R4"):
		return R4
	case strings.TrimSuffix(prefix, "-v2") == "/prescriptions-for-patients": // the national path names no version
		return R4
	case strings.HasSuffix(prefix, "/STU3"):
		return STU3
	}
	return ""
}

// Details holds the parts of a statement that the routes do not determine. All fields are optional.
type Details struct {
	// Name is the statement's name for computers, and Description describes the service to people.
	Name, Description string
	// Formats are the supported formats. The default is "json".
	Formats []string
	// Instantiates is the canonical URL of a standard that the service implements.
	Instantiates string
	// Definitions holds the canonical URLs of operations, keyed by the Path of their routes.
	Definitions map[string]string
	// Parameters holds the search parameters, by resource type, of routes that no .proto file declares.
	Parameters map[string][]string
	// IgnoredParameters lists query parameters that are accepted but have no effect. The statement omits them.
	IgnoredParameters []string
	// ConditionalCreate lists the resource types whose create honours If-None-Exist.
	ConditionalCreate []string
	// If FlatOperations is set, the operations on resource types are also listed with the system's operations.
	FlatOperations bool
}

// Statement is the input from which a CapabilityStatement is generated.
type Statement struct {
	Details
	// Service is the name of the service, and FHIRVersion is R4 or STU3.
	Service, FHIRVersion string
	Routes               []Route
	// SoftwareVersion is the version of this program.
	SoftwareVersion string
	Date            time.Time
	// If set, URL is the service's base URL.
	URL string
	// If set, TokenURL is the service's token endpoint. SMART is set if that implements SMART Backend Services.
	TokenURL string
	SMART    bool
}

// JSON returns the CapabilityStatement.
func (s Statement) JSON() []byte {
	var acceptUnknown, instantiates, patchFormat *fhir.Value
	if s.FHIRVersion == STU3 {
		acceptUnknown = fhir.NewString("extensions")
	}
	if s.Instantiates != "" {
		instantiates = fhir.Array(fhir.NewString(s.Instantiates))
	}
	if slices.ContainsFunc(s.Routes, func(r Route) bool { return r.Method == "PATCH" }) {
		patchFormat = fhir.Array(fhir.NewString("application/json-patch+json"))
	}
	if s.Formats == nil {
		s.Formats = []string{"json"}
	}
	return fhir.Object(
		"resourceType", "CapabilityStatement", "name", optional(s.Name), "status", "active",
		"date", s.Date.UTC().Format(time.RFC3339), "kind", "instance", "instantiates", instantiates,
		"software", fhir.Object("name", "Vertebra", "version", s.SoftwareVersion),
		"implementation", fhir.Object("description", cmp.Or(s.Description, "Vertebra: "+s.Service), "url", optional(s.URL)),
		"fhirVersion", s.FHIRVersion, "acceptUnknown", acceptUnknown, "format", list(s.Formats, fhir.NewString),
		"patchFormat", patchFormat, "rest", fhir.Array(s.rest()),
	).JSON()
}

// resource collects what the routes allow on one resource type, or on the system if its name is empty.
type resource struct {
	name                     string
	interactions, parameters []string
	// operations are the paths of the routes.
	operations []string
}

// interactions lists FHIR's interactions on a resource type, in the order in which a statement names them. The key is
// the method and the path after the type.
var interactions = []struct{ route, code string }{
	{"POST ", "create"}, {"GET *", "read"}, {"GET */_history/*", "vread"}, {"PUT *", "update"}, {"PATCH *", "patch"},
	{"DELETE *", "delete"}, {"GET */_history", "history-instance"}, {"GET ", "search-type"}, {"POST _search", "search-type"},
}

// classify sorts the routes into the system, the resource types, and those that CapabilityStatement has no element for.
func (s Statement) classify() (system *resource, types []*resource, others []string) {
	system = &resource{}
	of := func(name string) *resource {
		if name == "" {
			return system
		}
		at := slices.IndexFunc(types, func(r *resource) bool { return r.name == name })
		if at < 0 {
			at, types = len(types), append(types, &resource{name: name, parameters: slices.Clone(s.Parameters[name])})
		}
		return types[at]
	}
	for _, route := range s.Routes {
		name, rest := route.shape()
		key := route.Method + " " + rest
		switch {
		case route.Path == "metadata":
		case strings.HasPrefix(strings.TrimPrefix(rest, "*/"), "$"):
			operation := route.Path[strings.IndexByte(route.Path, '$'):]
			// An operation on both the type and its instances is listed once.
			if r := of(name); !slices.ContainsFunc(r.operations, func(path string) bool { return strings.HasSuffix(path, operation) }) {
				r.operations = append(r.operations, route.Path)
			}
			if name != "" && (s.FlatOperations || s.FHIRVersion == STU3) { // STU3 has no operations on a resource
				system.operations = appendNew(system.operations, route.Path)
			}
		case name == "" && key == "POST ":
			system.interactions = []string{"transaction"}
		case name != "" && slices.ContainsFunc(interactions, func(i struct{ route, code string }) bool { return i.route == key }):
			r := of(name)
			r.interactions = append(r.interactions, key)
			if key == "GET " {
				r.parameters = appendNew(r.parameters, route.Parameters...)
			}
		default:
			others = append(others, "`"+route.Method+" "+route.Path+"`")
		}
	}
	return system, types, others
}

// rest returns the statement's only rest element.
func (s Statement) rest() *fhir.Value {
	system, types, others := s.classify()
	if s.FHIRVersion == STU3 { // it requires an interaction for each type
		types = slices.DeleteFunc(types, func(r *resource) bool { return r.interactions == nil })
	}
	var documentation *fhir.Value
	if others != nil {
		documentation = fhir.NewString("Further routes: " + strings.Join(others, ", "))
	}
	return fhir.Object("mode", "server", "documentation", documentation, "security", s.security(), "resource", list(types, s.resource),
		"interaction", list(system.interactions, interaction), "operation", list(system.operations, s.operation))
}

func (s Statement) resource(r *resource) *fhir.Value {
	var codes []string
	for _, i := range interactions {
		if slices.Contains(r.interactions, i.route) {
			codes = appendNew(codes, i.code)
		}
	}
	element := fhir.Object("type", r.name, "interaction", list(codes, interaction))
	if slices.Contains(s.ConditionalCreate, r.name) {
		element.Set("conditionalCreate", &fhir.Value{Kind: fhir.KindBool, Text: "true"})
	}
	parameters := slices.DeleteFunc(r.parameters, func(name string) bool {
		return isResultParameter(name) || slices.Contains(s.IgnoredParameters, name)
	})
	if len(parameters) > 0 {
		element.Set("searchParam", list(parameters, searchParameter))
	}
	if r.operations != nil && s.FHIRVersion != STU3 {
		element.Set("operation", list(r.operations, s.operation))
	}
	return element
}

func interaction(code string) *fhir.Value { return fhir.Object("code", code) }

// operation returns the element for the operation at a route's path.
func (s Statement) operation(path string) *fhir.Value {
	_, name, _ := strings.Cut(path, "$")
	definition := fhir.NewString(cmp.Or(s.Definitions[path], "urn:vertebra:operation:"+name))
	if s.FHIRVersion == STU3 {
		definition = fhir.Object("reference", definition)
	}
	return fhir.Object("name", name, "definition", definition)
}

// isResultParameter reports whether a query parameter shapes or pages the result instead of selecting resources.
func isResultParameter(name string) bool {
	return slices.Contains([]string{
		"_include", "_sort", "_count", "_elements", "_summary", "_format", "_after", "_max-results", "next-page-token",
	}, name)
}

// searchParameter returns the element for a search parameter, whose type follows from FHIR's naming conventions.
func searchParameter(name string) *fhir.Value {
	kind := "token"
	switch {
	case strings.Contains(name, "date"), name == "start", name == "authored-on":
		kind = "date"
	case strings.HasPrefix(name, "address"), name == "family", name == "given", name == "name":
		kind = "string"
	}
	return fhir.Object("name", name, "type", kind)
}

// security returns the element that names the token endpoint, or nil if there is none.
func (s Statement) security() *fhir.Value {
	if s.TokenURL == "" {
		return nil
	}
	system, code := "http://terminology.hl7.org/CodeSystem/restful-security-service", "OAuth"
	if s.FHIRVersion == STU3 {
		system = "http://hl7.org/fhir/restful-security-service"
	}
	if s.SMART {
		code = "SMART-on-FHIR"
	}
	return fhir.Object(
		"extension", fhir.Array(fhir.Object("url", "http://fhir-registry.smarthealthit.org/StructureDefinition/oauth-uris",
			"extension", fhir.Array(fhir.Object("url", "token", "valueUri", s.TokenURL)))),
		"cors", true,
		"service", fhir.Array(fhir.Object("coding", fhir.Array(fhir.Object("system", system, "code", code)))),
	)
}

// list returns an array with an element for each item, or nil if there are no items, since FHIR has no empty arrays.
func list[T any](items []T, element func(T) *fhir.Value) *fhir.Value {
	if len(items) == 0 {
		return nil
	}
	array := fhir.Array()
	for _, item := range items {
		array.Items = append(array.Items, element(item))
	}
	return array
}

// optional returns a string value, or nil for an empty string.
func optional(text string) *fhir.Value {
	if text == "" {
		return nil
	}
	return fhir.NewString(text)
}

// appendNew appends the values that are not in the slice yet.
func appendNew(to []string, values ...string) []string {
	for _, value := range values {
		if !slices.Contains(to, value) {
			to = append(to, value)
		}
	}
	return to
}
