package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
)

const (
	patientsPath = "/personal-demographics/FHIR/R4/Patient"
	// nhsNumberPrefix precedes an NHS number in a search parameter.
	nhsNumberPrefix = nhsNumberSystem + "|"
)

// Patch is a JSON Patch operation: add, replace, remove or test.
type Patch struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
}

// ReadPatient returns a Patient. For a merged NHS number it returns the surviving record, whose ID differs.
func (c *Client) ReadPatient(ctx context.Context, nhsNumber string, opts ...Option) (*Response, error) {
	return c.doItem(ctx, nhsNumber, Request{Path: patientsPath, NHSNumber: nhsNumber}, opts)
}

// SearchPatients iterates over the Patients that match FHIR search parameters, best match first. A search that is too
// broad yields ErrTooManyMatches.
func (c *Client) SearchPatients(ctx context.Context, query url.Values,
	opts ...Option) iter.Seq2[json.RawMessage, error] {
	return c.matches(ctx, Request{Path: patientsPath, Query: query}, opts)
}

// SearchPatientEntries is like SearchPatients, but yields each Patient with its score and the total.
func (c *Client) SearchPatientEntries(ctx context.Context, query url.Values, opts ...Option) iter.Seq2[Entry, error] {
	return c.Entries(ctx, Request{Path: patientsPath, Query: query}, opts...)
}

// CreatePatient registers a Patient. The response's ID is the new NHS number. It returns ErrConflict if the patient
// seems to exist already.
func (c *Client) CreatePatient(ctx context.Context, patient []byte, opts ...Option) (*Response, error) {
	return rejectOutcome(c.post(ctx, patientsPath, "", patient, opts))
}

// UpdatePatient applies patches to a version of a Patient, and returns the new version. It returns ErrConflict if the
// record has changed: read it again and rebuild the patches.
func (c *Client) UpdatePatient(ctx context.Context, nhsNumber, version string, patches []Patch,
	opts ...Option) (*Response, error) {
	body, err := json.Marshal(map[string]any{"patches": patches})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return c.doItem(ctx, nhsNumber, Request{
		Method: http.MethodPatch, Path: patientsPath, Body: body, NHSNumber: nhsNumber, Idempotent: true,
		Header: http.Header{"Content-Type": {"application/json-patch+json"}, "If-Match": {`W/"` + version + `"`}},
	}, opts)
}
