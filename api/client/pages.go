package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/url"
)

// Resources iterates over the resources of a FHIR search, and requests each page when it is needed. An error ends the
// iteration.
func (c *Client) Resources(ctx context.Context, req Request, opts ...Option) iter.Seq2[json.RawMessage, error] {
	return paginate(req, func(req Request) ([]json.RawMessage, string, error) {
		resp, err := rejectOutcome(c.Do(ctx, req, opts...))
		if err != nil {
			return nil, "", err
		}
		return parseBundle(resp.Body)
	})
}

// parseBundle returns the resources of a Bundle, and the link to its next page if there is one.
func parseBundle(body []byte) (resources []json.RawMessage, next string, _ error) {
	var bundle struct {
		ResourceType string
		Link         []struct{ Relation, URL string }
		Entry        []struct{ Resource json.RawMessage }
	}
	if err := json.Unmarshal(body, &bundle); err != nil {
		return nil, "", fmt.Errorf("client: invalid Bundle: %w", err)
	}
	if bundle.ResourceType != "Bundle" {
		return nil, "", errors.New("client: the response is not a Bundle")
	}
	for _, entry := range bundle.Entry {
		if entry.Resource != nil {
			resources = append(resources, entry.Resource)
		}
	}
	for _, link := range bundle.Link {
		if link.Relation == "next" {
			next = link.URL
		}
	}
	return resources, next, nil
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
