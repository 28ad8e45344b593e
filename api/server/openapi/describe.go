package openapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
)

// object is a JSON object of a document.
type object = map[string]any

// Document is an API description in JSON.
type Document struct{ text string }

// On returns the document's text, with the dates in its examples set to day.
func (d Document) On(day time.Time) string {
	return strings.ReplaceAll(d.text, "{{today}}", calendar.DayOf(day).String())
}

// Documents holds the API description in both formats.
type Documents struct{ Swagger, OpenAPI3 Document }

// Describe merges the service files into the Swagger document generated from the .proto files.
func Describe(generated string) (Documents, error) { return describe(generated, serviceFiles) }

// description is the format-independent model of the API.
type description struct {
	tags    []object
	schemas object
	routes  []*route
	// nested collects service.Nested.
	nested []string
}

// route is an operation at one path. An operation with several paths has a route for each.
type route struct {
	operation
	method, path, id, tag string
	// statuses lists the success statuses.
	statuses []int
	// schemaByStatus holds the schemas that replace that of Answers.
	schemaByStatus map[int]string
	examples       []numberedExample
}

// numberedExample is an example with its position in the file, and with BodyOf resolved.
type numberedExample struct {
	example
	step int
}

// name returns the method name: the operation ID without its tag or additional binding number.
func (r *route) name() string {
	return strings.TrimRight(strings.TrimPrefix(r.id, r.tag+"_"), "0123456789")
}

func describe(generated string, files fs.FS) (Documents, error) {
	var source struct {
		Tags  []object
		Paths map[string]map[string]struct {
			OperationID, Summary, Description string
			Tags                              []string
			Parameters                        []parameter
			Responses                         map[string]json.RawMessage
		}
	}
	if err := json.Unmarshal([]byte(generated), &source); err != nil {
		return Documents{}, fmt.Errorf("openapi: the generated description: %w", err)
	}
	d := description{tags: source.Tags, schemas: object{}}
	for _, path := range slices.Sorted(maps.Keys(source.Paths)) {
		for method, o := range source.Paths[path] {
			r := &route{method: method, path: path, id: o.OperationID, tag: o.Tags[0], operation: fhirOperation()}
			r.Summary, r.Description, r.statuses = o.Summary, o.Description, []int{http.StatusOK}
			if o.Responses["201"] != nil {
				r.statuses = []int{http.StatusCreated}
			}
			r.Parameters = slices.DeleteFunc(slices.Clone(o.Parameters), func(p parameter) bool { return p.In == "body" })
			if len(r.Parameters) == len(o.Parameters) {
				r.Reads.Schema = none
			}
			d.routes = append(d.routes, r)
		}
	}
	services, err := readServices(files)
	for i := 0; err == nil && i < len(services); i++ {
		err = d.add(services[i])
	}
	if err != nil {
		return Documents{}, fmt.Errorf("openapi: %w", err)
	}
	d.addMetadataRoutes()
	if err := d.addFHIRSchemas(); err != nil {
		return Documents{}, fmt.Errorf("openapi: %w", err)
	}
	d.tags = slices.DeleteFunc(d.tags, func(tag object) bool { // drop gRPC-only services
		return !slices.ContainsFunc(d.routes, func(r *route) bool { return r.tag == tag["name"] })
	})
	swagger, err := json.MarshalIndent(d.swagger(), "", "  ")
	if err != nil {
		return Documents{}, fmt.Errorf("openapi: %w", err)
	}
	openAPI3, err := json.MarshalIndent(d.openAPI3(), "", "  ")
	if err != nil {
		return Documents{}, fmt.Errorf("openapi: %w", err)
	}
	return Documents{Document{string(swagger) + "\n"}, Document{string(openAPI3) + "\n"}}, nil
}

// none means that an operation has no body schema, or no security scheme.
const none = "none"

// fhirOperation returns the defaults for an operation.
func fhirOperation() operation {
	types := []string{"application/fhir+json"}
	return operation{Security: "bearer", Reads: body{"Resource", types}, Answers: body{"Resource", types}, Refuses: body{"OperationOutcome", types}}
}

// add applies a service file to the routes of its tags.
func (d *description) add(s service) error {
	for _, tag := range slices.Sorted(maps.Keys(s.Tags)) {
		at := slices.IndexFunc(d.tags, func(t object) bool { return t["name"] == tag })
		if at < 0 {
			at, d.tags = len(d.tags), append(d.tags, object{"name": tag, "description": s.Description})
		}
		d.tags[at]["x-displayName"] = s.Tags[tag]
		for name, o := range s.Operations {
			if method, path, declared := strings.Cut(o.Route, " "); declared {
				d.routes = append(d.routes, &route{method: strings.ToLower(method), path: path, id: tag + "_" + name, tag: tag, operation: fhirOperation()})
			}
		}
	}
	for name, schema := range s.Schemas {
		d.schemas[name] = schema
	}
	byName := map[string][]*route{}
	for _, r := range d.routes {
		if _, own := s.Tags[r.tag]; own {
			r.overlay(s.Defaults)
			r.overlay(s.Operations[r.name()])
			byName[r.name()] = append(byName[r.name()], r)
		}
	}
	for name := range s.Operations {
		if byName[name] == nil {
			return fmt.Errorf("there is no operation %s", name)
		}
	}
	bodies := map[string]string{}
	for step, e := range s.Examples {
		e.Status, e.Body = cmp.Or(e.Status, http.StatusOK), cmp.Or(e.Body, bodies[e.BodyOf])
		bodies[e.Name] = e.Body
		if byName[e.Operation] == nil {
			return fmt.Errorf("example %s: there is no operation %s", e.Name, e.Operation)
		}
		for _, r := range byName[e.Operation] {
			if !strings.HasSuffix(r.path, e.Path) {
				continue
			}
			for name := range e.Parameters {
				if !slices.ContainsFunc(r.Parameters, func(p parameter) bool { return p.Name == name }) {
					return fmt.Errorf("example %s: %s has no parameter %s", e.Name, e.Operation, name)
				}
			}
			if r.examples == nil {
				r.statuses = slices.Clone(r.Also)
			}
			r.statuses, r.examples = append(r.statuses, e.Status), append(r.examples, numberedExample{e, step + 1})
		}
	}
	d.nested = append(d.nested, s.Nested...)
	for name, signature := range s.Signatures {
		if byName[name] == nil {
			return fmt.Errorf("there is no operation %s", name)
		}
		for _, r := range byName[name] {
			if err := r.applySignature(signature); err != nil {
				return err
			}
		}
	}
	return nil
}

// applySignature sets the route's resources, and marks its required parameters.
func (r *route) applySignature(s signature) error {
	r.overlay(operation{Reads: body{Schema: s.Request}, Answers: body{Schema: s.Response}})
	r.schemaByStatus = s.Statuses
	r.statuses = slices.AppendSeq(r.statuses, maps.Keys(s.Statuses))
	for _, name := range s.Required {
		at := slices.IndexFunc(r.Parameters, func(p parameter) bool { return p.Name == name })
		if at < 0 {
			return fmt.Errorf("%s has no parameter %s", r.name(), name)
		}
		r.Parameters[at].Required = true
	}
	return nil
}

// response returns the body of the response with a success status.
func (r *route) response(status int) body {
	return body{cmp.Or(r.schemaByStatus[status], r.Answers.Schema), r.Answers.Types}
}

// overlay overrides r with the fields set in o. It never adds a body to a route without one, or a path parameter that
// the path lacks.
func (r *route) overlay(o operation) {
	r.Summary, r.Description, r.Security = cmp.Or(o.Summary, r.Summary), cmp.Or(o.Description, r.Description), cmp.Or(o.Security, r.Security)
	r.Also = append(r.Also, o.Also...)
	if o.Headers != nil {
		r.Headers = o.Headers
	}
	if r.Reads.Schema == none || r.method == "get" || r.method == "head" {
		o.Reads.Schema = none
	}
	for to, from := range map[*body]body{&r.Reads: o.Reads, &r.Answers: o.Answers, &r.Refuses: o.Refuses} {
		to.Schema = cmp.Or(from.Schema, to.Schema)
		if from.Types != nil {
			to.Types = from.Types
		}
	}
	for _, p := range o.Parameters {
		p.Required = p.Required || p.In == "path"
		if at := slices.IndexFunc(r.Parameters, func(has parameter) bool { return has.Name == p.Name }); at >= 0 {
			r.Parameters[at] = p
		} else if p.In != "path" || strings.Contains(r.path, "{"+p.Name+"}") {
			r.Parameters = append(r.Parameters, p)
		}
	}
}
