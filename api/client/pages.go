package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"slices"

	"github.com/tidwall/gjson"
)

// SearchMode says why a resource is among the results of a search.
type SearchMode string

// The search modes of FHIR.
const (
	// ModeMatch is a resource that matches the search.
	ModeMatch SearchMode = "match"
	// ModeInclude is a resource to which a match refers, such as its Patient.
	ModeInclude SearchMode = "include"
	// ModeOutcome is an OperationOutcome with a warning, such as that the results are incomplete.
	ModeOutcome SearchMode = "outcome"
)

// Entry is one result of a FHIR search.
type Entry struct {
	Resource json.RawMessage
	FullURL  string
	// Mode is always set. If the server omits it, an OperationOutcome is an outcome, a resource beside others that are
	// marked as matches is an include, and any other is a match.
	Mode SearchMode
	// Score says how well the resource matches, up to 1. It is 0 if the search has no scores.
	Score float64
	// Total is the total of the Bundle that contained the entry, or -1 if that has none.
	Total int
}

// Entries iterates over the results of a FHIR search, and requests each page when it is needed. An error ends the
// iteration.
func (c *Client) Entries(ctx context.Context, req Request, opts ...Option) iter.Seq2[Entry, error] {
	return paginate(req, func(req Request) ([]Entry, string, error) {
		resp, err := rejectOutcome(c.Do(ctx, req, opts...))
		if err != nil {
			return nil, "", err
		}
		return parseBundle(resp.Body)
	})
}

// Resources is like Entries, but yields only the resources. They can be of any mode, so check their types.
func (c *Client) Resources(ctx context.Context, req Request, opts ...Option) iter.Seq2[json.RawMessage, error] {
	return resourcesOf(c.Entries(ctx, req, opts...), func(Entry) bool { return true })
}

// matches iterates over the resources that match a search.
func (c *Client) matches(ctx context.Context, req Request, opts []Option) iter.Seq2[json.RawMessage, error] {
	return resourcesOf(c.Entries(ctx, req, opts...), Entry.isMatch)
}

func (e Entry) isMatch() bool { return e.Mode == ModeMatch }

func resourcesOf(entries iter.Seq2[Entry, error], keep func(Entry) bool) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for entry, err := range entries {
			if (err != nil || keep(entry)) && !yield(entry.Resource, err) {
				return
			}
		}
	}
}

// parseBundle returns the entries of a Bundle that have a resource, and the link to its next page if there is one.
func parseBundle(body []byte) (entries []Entry, next string, _ error) {
	bundle := struct {
		ResourceType string
		Total        int
		Link         []struct{ Relation, URL string }
		Entry        []struct {
			FullURL  string
			Resource json.RawMessage
			Search   struct {
				Mode  SearchMode
				Score float64
			}
		}
	}{Total: -1}
	if err := json.Unmarshal(body, &bundle); err != nil {
		return nil, "", fmt.Errorf("client: invalid Bundle: %w", err)
	}
	if bundle.ResourceType != "Bundle" {
		return nil, "", errors.New("client: the response is not a Bundle")
	}
	for _, e := range bundle.Entry {
		if e.Resource != nil {
			entries = append(entries, Entry{e.Resource, e.FullURL, e.Search.Mode, e.Search.Score, bundle.Total})
		}
	}
	inferModes(entries)
	for _, link := range bundle.Link {
		if link.Relation == "next" {
			next = link.URL
		}
	}
	return entries, next, nil
}

// inferModes sets the modes that the server has omitted, as the national APIs do.
func inferModes(entries []Entry) {
	unmarked := ModeMatch
	if slices.ContainsFunc(entries, Entry.isMatch) {
		unmarked = ModeInclude
	}
	for i, e := range entries {
		switch {
		case e.Mode != "":
		case gjson.GetBytes(e.Resource, "resourceType").Str == "OperationOutcome":
			entries[i].Mode = ModeOutcome
		default:
			entries[i].Mode = unmarked
		}
	}
}

// paginate iterates over the items of all pages. It uses only the query of each link, so that any node can serve the
// next page and a link cannot direct the caller's token to another host.
func paginate[T any](first Request, fetch func(Request) (items []T, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var zero T
		for req := first; ; {
			items, next, err := fetch(req)
			if err != nil {
				yield(zero, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			if next == "" {
				return
			}
			link, err := url.Parse(next)
			if err != nil || link.Query().Encode() == req.Query.Encode() {
				yield(zero, errors.New("client: the link to the next page is invalid or repeats this page"))
				return
			}
			req.Query = link.Query()
		}
	}
}
