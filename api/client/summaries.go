package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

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
			"composition.identifier":                 {gjson.GetBytes(references[0].Resource, "masterIdentifier.value").Str},
			"composition.subject:Patient.identifier": patient,
		})
		if err != nil || gjson.GetBytes(resp.Body, "entry.0").Exists() {
			return resp, err
		}
	}
	return nil, fmt.Errorf("%w: the summary was replaced during each read", ErrConflict)
}

// SummaryState says whether a patient's summary can be read.
type SummaryState string

// The states of a summary.
const (
	// SummaryAvailable means that ReadSummary returns a summary.
	SummaryAvailable SummaryState = "available"
	// SummaryAbsent means that the patient has no summary.
	SummaryAbsent SummaryState = "absent"
	// SummaryDenied means that the patient has denied access. A summary may or may not exist.
	SummaryDenied SummaryState = "denied"
)

// SummaryStatus describes a patient's summary without its content. Only State is set unless the summary is available.
type SummaryStatus struct {
	State SummaryState
	// ID is the identifier of the current summary, which changes when the summary is replaced.
	ID string
	// AskFirst is set unless the patient has agreed that the summary may be viewed without asking each time.
	AskFirst bool
	// Raw is the DocumentReference.
	Raw json.RawMessage
}

// ReadSummaryStatus reports whether a patient has a summary that can be read.
func (c *Client) ReadSummaryStatus(ctx context.Context, nhsNumber string, opts ...Option) (SummaryStatus, error) {
	query := url.Values{"patient": {nhsNumberPrefix + nhsNumber}}
	req := Request{Path: summariesPath + "/DocumentReference", Query: query, NHSNumber: nhsNumber}
	resp, err := c.Do(ctx, req, opts...)
	failure, failed := errors.AsType[*Error](err)
	if failed && failure.kind == ErrForbidden && strings.Contains(failure.Reason, "PSIS-30418") {
		return SummaryStatus{State: SummaryDenied}, nil
	}
	if err != nil {
		return SummaryStatus{}, err
	}
	entries, _, err := parseBundle(resp.Body)
	if err != nil {
		return SummaryStatus{}, err
	}
	if len(entries) == 0 {
		return SummaryStatus{State: SummaryAbsent}, nil
	}
	reference := entries[0].Resource
	return SummaryStatus{
		State:    SummaryAvailable,
		ID:       gjson.GetBytes(reference, "masterIdentifier.value").Str,
		AskFirst: gjson.GetBytes(reference, "securityLabel.0.coding.0.code").Str != "Yes",
		Raw:      reference,
	}, nil
}

// bundlePatient returns the NHS number by which to route a Bundle, or "".
func bundlePatient(bundle []byte) string {
	return gjson.GetBytes(bundle, `entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str
}
