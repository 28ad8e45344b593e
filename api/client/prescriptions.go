package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	prescribingPath = "/fhir-prescribing/FHIR/R4"
	dispensingPath  = "/fhir-dispensing/FHIR/R4"
)

// PreparePrescription returns the digest of an order, for the prescriber to sign. It stores nothing.
// SignPrescription does both steps.
func (c *Client) PreparePrescription(ctx context.Context, order []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, prescribingPath+"/$prepare", "", order, opts)
}

// SendPrescriptionMessage sends an order, a cancellation or a dispense notification. The Bundle's MessageHeader
// determines which it is.
func (c *Client) SendPrescriptionMessage(ctx context.Context, bundle []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, prescribingPath+"/$process-message", bundlePatient(bundle), bundle, opts)
}

// ReleasePrescriptions releases the prescription that a Parameters resource names, or those nominated to the pharmacy.
// If none is waiting, the response is an OperationOutcome with the code NO_MORE_PRESCRIPTIONS. An order with an
// invalid signature is not an error either: ParseRelease lists it in Release.Failed.
func (c *Client) ReleasePrescriptions(ctx context.Context, parameters []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, dispensingPath+"/Task/$release", "", parameters, opts)
}

// SendPrescriptionTask sends a Task that returns a prescription or withdraws its last dispense notification.
func (c *Client) SendPrescriptionTask(ctx context.Context, task []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, dispensingPath+"/Task", gjson.GetBytes(task, "for.identifier.value").Str, task, opts)
}

// ClaimPrescription sends the Claim for a dispensed prescription.
func (c *Client) ClaimPrescription(ctx context.Context, claim []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, dispensingPath+"/Claim", gjson.GetBytes(claim, "patient.identifier.value").Str, claim, opts)
}

// TrackPrescriptions iterates over the Tasks that show the status of prescriptions. The query needs identifier or
// patient:identifier.
func (c *Client) TrackPrescriptions(ctx context.Context, query url.Values,
	opts ...Option) iter.Seq2[json.RawMessage, error] {
	patient := strings.TrimPrefix(query.Get("patient:identifier"), nhsNumberPrefix)
	return c.matches(ctx, Request{Path: dispensingPath + "/Task", Query: query, NHSNumber: patient}, opts)
}
