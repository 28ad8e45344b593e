package client

import (
	"context"
	"fmt"
	"net/url"

	"github.com/tidwall/gjson"
)

const (
	summariesPath = "/summary-care-record/FHIR/R4"
	// summaryReads limits how often ReadSummary starts again because the summary was replaced between its requests.
	summaryReads = 3
)

// UploadSummary makes a document Bundle the patient's current summary.
func (c *Client) UploadSummary(ctx context.Context, bundle []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, summariesPath+"/Bundle", bundlePatient(bundle), bundle, opts)
}

// ReadSummary finds a patient's current summary and returns its Bundle. It returns ErrNotFound if there is none, and
// ErrForbidden if the patient has denied access.
func (c *Client) ReadSummary(ctx context.Context, nhsNumber string, opts ...Option) (*Response, error) {
	get := func(path string, query url.Values) (*Response, error) {
		return c.Do(ctx, Request{Path: summariesPath + path, Query: query, NHSNumber: nhsNumber}, opts...)
	}
	patient := []string{nhsNumberPrefix + nhsNumber}
	for range summaryReads {
		resp, err := get("/DocumentReference", url.Values{"patient": patient})
		if err != nil {
			return nil, err
		}
		references, _, err := parseBundle(resp.Body)
		if err != nil {
			return nil, err
		}
		if len(references) == 0 {
			return nil, fmt.Errorf("%w: the patient has no summary", ErrNotFound)
		}
		resp, err = get("/Bundle", url.Values{
			"composition.identifier":                 {gjson.GetBytes(references[0], "masterIdentifier.value").Str},
			"composition.subject:Patient.identifier": patient,
		})
		if err != nil || gjson.GetBytes(resp.Body, "entry.0").Exists() {
			return resp, err
		}
	}
	return nil, fmt.Errorf("%w: the summary was replaced during each read", ErrConflict)
}

// bundlePatient returns the NHS number by which to route a Bundle, or "".
func bundlePatient(bundle []byte) string {
	return gjson.GetBytes(bundle, `entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str
}
