package client

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"net/http"
	"net/url"

	"github.com/tidwall/gjson"
)

const (
	producerPath = "/record-locator/producer/FHIR/R4/DocumentReference"
	consumerPath = "/record-locator/consumer/FHIR/R4/DocumentReference"
)

// CreatePointer stores a DocumentReference, and deletes those that it replaces. The response's ID is the new pointer's.
func (c *Client) CreatePointer(ctx context.Context, pointer []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, producerPath, pointerPatient(pointer), pointer, opts)
}

// ReadPointer returns a DocumentReference of any organisation.
func (c *Client) ReadPointer(ctx context.Context, id string, opts ...Option) (*Response, error) {
	return c.doItem(ctx, id, Request{Path: consumerPath}, opts)
}

// SearchPointers iterates over a patient's DocumentReferences. If set, filter has further search parameters.
func (c *Client) SearchPointers(ctx context.Context, nhsNumber string, filter url.Values,
	opts ...Option) iter.Seq2[json.RawMessage, error] {
	query := url.Values{}
	maps.Copy(query, filter)
	query.Set("subject:identifier", nhsNumberPrefix+nhsNumber)
	return c.matches(ctx, Request{Path: consumerPath, Query: query, NHSNumber: nhsNumber}, opts)
}

// Inventory iterates over all of the organisation's own DocumentReferences, in no particular order. If set, filter has
// the parameters type and _count. A pointer that is created or deleted meanwhile may or may not appear.
func (c *Client) Inventory(ctx context.Context, filter url.Values, opts ...Option) iter.Seq2[json.RawMessage, error] {
	return c.matches(ctx, Request{Path: producerPath + "/$inventory", Query: filter}, opts)
}

// UpdatePointer replaces one of the organisation's own DocumentReferences.
func (c *Client) UpdatePointer(ctx context.Context, id string, pointer []byte, opts ...Option) (*Response, error) {
	return c.doItem(ctx, id, Request{
		Method: http.MethodPut, Path: producerPath, Body: pointer, NHSNumber: pointerPatient(pointer), Idempotent: true,
	}, opts)
}

// DeletePointer deletes one of the organisation's own DocumentReferences.
func (c *Client) DeletePointer(ctx context.Context, id string, opts ...Option) (*Response, error) {
	return c.doItem(ctx, id, Request{Method: http.MethodDelete, Path: producerPath, Idempotent: true}, opts)
}

func pointerPatient(pointer []byte) string {
	return gjson.GetBytes(pointer, "subject.identifier.value").Str
}
