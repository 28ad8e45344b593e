package openapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

const (
	formType = "application/x-www-form-urlencoded"
	// binary is the schema name for a body of arbitrary bytes.
	binary = "binary"
	// definitions is the prefix of references in Swagger, and in description.schemas.
	definitions = "#/definitions/"

	bearerText  = "A token from /oauth2/token or, in a sandbox, from /sandbox/v1/token."
	mailboxText = "NHSMESH mailbox:nonce:count:yyyyMMddHHmm:signature. The signature is the HMAC-SHA256 of " +
		"mailbox:nonce:count:password:yyyyMMddHHmm under the shared key, in hex. A nonce with its count is good for one request."
	clientErrorText = "The request was rejected, and nothing has changed."
	failureText     = "The node is unavailable, or the outcome is unknown. Send the request again with the same X-Request-ID."
)

func info() object {
	return object{"title": "Vertebra", "version": "v1", "license": object{"name": "MIT", "url": "https://opensource.org/license/mit"},
		"description": "The HTTP services of a Vertebra node. The FHIR services are also available over gRPC. " +
			"The examples work on a new sandbox (`vertebra dev`): x-sandbox has their order and the persona whose token each needs."}
}

// schema returns a reference to the body's schema. below is the prefix of the reference.
func (b body) schema(below string) object {
	if b.Schema == binary {
		return object{"type": "string", "format": "binary"}
	}
	names := b.alternatives()
	switch {
	case len(names) == 1:
		return object{"$ref": below + b.Schema}
	case below == definitions: // Swagger has no alternatives
		return object{"$ref": below + "Resource"}
	}
	return oneOf(below, names)
}

// alternatives returns the names of the schemas that the body may have.
func (b body) alternatives() []string { return strings.Split(b.Schema, " | ") }

// oneOf returns the union of the named schemas.
func oneOf(below string, names []string) object {
	var references []object
	for _, name := range names {
		references = append(references, object{"$ref": below + name})
	}
	return object{"oneOf": references}
}

// paths renders the parts of each route that both formats share, and calls complete for the rest.
func (d *description) paths(complete func(r *route, o object)) map[string]object {
	paths := map[string]object{}
	for _, r := range d.routes {
		summary, rest, more := strings.Cut(strings.ReplaceAll(r.Summary, "\n", " "), ". ")
		if more {
			summary += "."
		}
		o := object{"operationId": r.id, "tags": []string{r.tag}, "summary": cmp.Or(summary, r.name()), "security": []object{}}
		if text := strings.TrimSpace(rest + "\n\n" + r.Description); text != "" {
			o["description"] = text
		}
		if r.Security != none {
			o["security"] = []object{{r.Security: []string{}}}
		}
		if r.Security == "mailbox" { // a token with the mailbox's scope is the alternative
			o["security"] = []object{{"mailbox": []string{}}, {"bearer": []string{}}}
		}
		complete(r, o)
		if paths[r.path] == nil {
			paths[r.path] = object{}
		}
		paths[r.path][r.method] = o
	}
	return paths
}

// render returns the parameter and its schema separately, because the two formats nest them differently.
func (p parameter) render() (o, schema object) {
	o, schema = object{"name": p.Name, "in": p.In, "required": p.Required}, object{"type": "string"}
	if p.Description != "" {
		o["description"] = p.Description
	}
	if p.Type == "array" {
		schema = object{"type": "array", "items": schema}
	}
	return o, schema
}

// swagger renders d as Swagger 2.0.
func (d *description) swagger() object {
	schemas := maps.Clone(d.schemas)
	for name, schema := range schemas {
		if schema.(object)["oneOf"] != nil { // Swagger has no alternatives
			schemas[name] = d.schemas["Resource"]
		}
	}
	paths := d.paths(func(r *route, o object) {
		parameters := []object{}
		add := func(p parameter) {
			rendered, schema := p.render()
			maps.Copy(rendered, schema)
			if p.Type == "array" {
				rendered["collectionFormat"] = "multi"
			}
			parameters = append(parameters, rendered)
		}
		for _, p := range r.Parameters {
			add(p)
		}
		switch {
		case r.Reads.Schema == none:
		case r.Reads.Types[0] == formType: // Swagger lists form fields as parameters
			o["consumes"] = r.Reads.Types
			fields, _ := d.schemas[r.Reads.Schema].(object)["properties"].(object)
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				add(parameter{Name: name, In: "formData"})
			}
		default:
			o["consumes"] = r.Reads.Types
			parameters = append(parameters, object{"name": "body", "in": "body", "required": true, "schema": r.Reads.schema(definitions)})
		}
		responses := object{"default": object{"description": "An error.", "schema": r.Refuses.schema(definitions)}}
		for _, status := range r.statuses {
			success := object{"description": http.StatusText(status)}
			if r.Answers.Schema != none {
				success["schema"] = r.response(status).schema(definitions)
			}
			responses[strconv.Itoa(status)] = success
		}
		o["parameters"], o["responses"], o["produces"] = parameters, responses, r.Answers.Types
	})
	header := func(text string) object {
		return object{"type": "apiKey", "in": "header", "name": "Authorization", "description": text}
	}
	return object{
		"swagger": "2.0", "info": info(), "tags": d.tags, "paths": paths, "definitions": schemas,
		"consumes":            []string{"application/fhir+json", "application/json", "application/json-patch+json"},
		"produces":            []string{"application/fhir+json"},
		"securityDefinitions": object{"bearer": header("Bearer, a space and a token. " + bearerText), "mailbox": header(mailboxText)},
	}
}

// openAPI3 renders d as OpenAPI 3.0, with examples.
func (d *description) openAPI3() object {
	const schemas = "#/components/schemas/"
	content := func(b body) map[string]object {
		types := map[string]object{}
		for _, t := range b.Types {
			types[t] = object{"schema": b.schema(schemas)}
		}
		return types
	}
	fromSwagger := strings.NewReplacer(definitions, schemas, `"x-nullable"`, `"nullable"`)
	bodies := object{}
	paths := d.paths(func(r *route, o object) {
		o["parameters"] = r.parameters3()
		named, steps := object{}, []object{}
		for _, e := range r.examples {
			steps = append(steps, object{"example": e.Name, "summary": e.Summary, "step": e.step, "persona": e.As, "status": e.Status})
			if e.Gives != nil {
				steps[len(steps)-1]["gives"] = e.Gives
			}
			if r.Reads.Schema == none {
				continue
			}
			var value any = json.RawMessage(e.Body) // keeps the order of the members
			if r.Reads.Schema == binary {
				value = e.Body
			}
			bodies[e.Name], named[e.Name] = object{"summary": e.Summary, "value": value}, object{"$ref": "#/components/examples/" + e.Name}
		}
		if len(steps) > 0 {
			o["x-sandbox"] = steps
		}
		if r.Reads.Schema != none {
			types := content(r.Reads)
			if len(named) > 0 {
				types[r.Reads.Types[0]]["examples"] = named
			}
			o["requestBody"] = object{"required": true, "content": orderedObject{r.Reads.Types, types}}
		}
		responses := object{
			"4XX":     object{"description": clientErrorText, "content": content(r.Refuses)},
			"default": object{"description": failureText, "content": content(r.Refuses)},
		}
		for _, status := range r.statuses {
			success, headers := object{"description": http.StatusText(status)}, object{}
			if r.Answers.Schema != none {
				success["content"] = orderedObject{r.Answers.Types, content(r.response(status))}
			}
			for name, text := range r.Headers {
				headers[name] = object{"description": text, "schema": object{"type": "string"}}
				success["headers"] = headers
			}
			responses[strconv.Itoa(status)] = success
		}
		o["responses"] = responses
	})
	return object{
		"openapi": "3.0.3", "info": info(), "servers": []object{{"url": "/"}}, "tags": d.tags, "paths": paths,
		"components": object{
			"schemas": json.RawMessage(fromSwagger.Replace(encode(d.schemas))), "examples": bodies,
			"securitySchemes": object{
				"bearer":  object{"type": "http", "scheme": "bearer", "description": bearerText},
				"mailbox": object{"type": "apiKey", "in": "header", "name": "Authorization", "description": mailboxText},
			},
		},
	}
}

// parameters3 renders the route's parameters for OpenAPI 3, with their example values.
func (r *route) parameters3() []object {
	all := []object{}
	for _, p := range r.Parameters {
		if p.Name == "Authorization" { // covered by the security scheme
			continue
		}
		o, schema := p.render()
		o["schema"] = schema
		values := object{}
		for _, e := range r.examples {
			value := cmp.Or(e.Parameters[p.Name], p.Example)
			if p.Name == "X-Request-ID" { // unique, so that the example is not treated as a retry
				value = fmt.Sprintf("60e0b220-8136-4ca5-ae46-%.6x", sha256.Sum256([]byte(e.Name)))
			}
			if value == "" {
				continue
			}
			values[e.Name], o["examples"] = object{"value": value}, values
			if p.Type == "array" {
				values[e.Name] = object{"value": []string{value}}
			}
		}
		all = append(all, o)
	}
	return all
}

// orderedObject is a JSON object with ordered fields. Code generators use the first media type.
type orderedObject struct {
	names   []string
	members map[string]object
}

// MarshalJSON implements json.Marshaler.
func (o orderedObject) MarshalJSON() ([]byte, error) {
	var members []string
	for _, name := range o.names {
		members = append(members, encode(name)+":"+encode(o.members[name]))
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
}

// encode returns value as JSON. On error it returns "", which makes encoding the whole document fail.
func encode(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}
