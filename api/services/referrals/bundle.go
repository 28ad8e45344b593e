package referrals

import (
	"net/url"
	"strings"

	"github.com/google/uuid"

	"vertebra/api/fhir"
)

// derivedID derives a UUID from its arguments, so that a retry gets the same ID.
func derivedID(parts ...string) string {
	id := uuid.NewSHA1(uuid.NameSpaceURL, []byte(strings.Join(parts, "\x00")))
	id[6] = id[6]&0x0f | 0x40 // clients check for version 4
	return id.String()
}

func identifier(system, value string) *fhir.Value {
	return fhir.Object("system", system, "value", value)
}

func coding(system, code string) *fhir.Value { return fhir.Object("system", system, "code", code) }

func concept(codings ...*fhir.Value) *fhir.Value {
	return fhir.Object("coding", fhir.Array(codings...))
}

// optional returns nil for an empty text, which fhir.Object omits.
func optional(text string) *fhir.Value {
	if text == "" {
		return nil
	}
	return fhir.NewString(text)
}

// stamp returns a shallow copy of a resource with the given ID and meta fields, placed after resourceType.
func stamp(resource *fhir.Value, id string, meta *fhir.Value) *fhir.Value {
	if sent := resource.Get("meta"); sent != nil {
		for _, p := range sent.Properties {
			if meta.Get(p.Name) == nil {
				meta.Set(p.Name, p.Value)
			}
		}
	}
	stamped := fhir.Object("resourceType", resource.Get("resourceType"), "id", id, "meta", meta)
	for _, p := range resource.Properties {
		if p.Name != "resourceType" && p.Name != "id" && p.Name != "meta" {
			stamped.Properties = append(stamped.Properties, p)
		}
	}
	return stamped
}

func (s *server) url(path string, query url.Values) string {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return s.env.Server.BaseURL() + prefix + "/" + path
}

// searchset holds the results of a search.
type searchset struct {
	kind    string
	query   url.Values
	total   int
	matches []*fhir.Value
	// includes follow the matches. If set, next is the query of the next page.
	includes []*fhir.Value
	next     url.Values
}

func (s *server) searchResponse(set searchset) fhir.Response {
	bundle := fhir.Bundle{Total: max(set.total, len(set.matches))}
	bundle.Links = []fhir.Link{{Relation: "self", URL: s.url(set.kind, set.query)}}
	if set.next != nil {
		bundle.Links = append(bundle.Links, fhir.Link{Relation: "next", URL: s.url(set.kind, set.next)})
	}
	for i, resource := range append(set.matches, set.includes...) {
		mode := "match"
		if i >= len(set.matches) {
			mode = "include"
		}
		at := s.url(resource.Get("resourceType").Str()+"/"+resource.Get("id").Str(), nil)
		bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: at, Value: resource, Mode: mode})
	}
	return fhir.Response{Status: 200, Body: bundle.JSON()}
}

// envelope holds the header fields of a message that the server generates.
type envelope struct {
	id, event, reason string
	from, to          party
	// If set, answers is the ID of the Bundle that the message responds to.
	answers string
}

// message returns a message Bundle whose focus is the first resource. Each resource's ID must be a UUID.
func (e envelope) message(at string, resources ...*fhir.Value) *fhir.Value {
	header := fhir.Object("resourceType", "MessageHeader", "id", derivedID(e.id, "header"), "eventCoding", coding(eventSystem, e.event),
		"destination", fhir.Array(fhir.Object("endpoint", e.to.endpoint())), "source", fhir.Object("endpoint", e.from.endpoint()),
		"reason", concept(coding(reasonSystem, e.reason)), "focus", fhir.Array(fhir.Object("reference", "urn:uuid:"+resources[0].Get("id").Str())))
	if e.answers != "" {
		header.Set("response", fhir.Object("identifier", e.answers, "code", "ok"))
	}
	entries := fhir.Array()
	for _, resource := range fhir.Array(append([]*fhir.Value{header}, resources...)...).Items {
		entries.Items = append(entries.Items, fhir.Object("fullUrl", "urn:uuid:"+resource.Get("id").Str(), "resource", resource))
	}
	return fhir.Object("resourceType", "Bundle", "id", e.id, "type", "message", "timestamp", at, "entry", entries)
}
