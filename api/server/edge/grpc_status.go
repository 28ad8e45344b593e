package edge

import (
	"fmt"
	"slices"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"vertebra/api/fhir"
)

const (
	// maxMetadataBytes is the most metadata that the gRPC libraries of most languages accept by default. They report a
	// larger error as one of their own.
	maxMetadataBytes = 8 << 10
	// usualMetadataBytes covers the fields of an error that have a fixed limit, the IDs if they are UUIDs, the framing of
	// the details and the 32 bytes that HTTP/2 counts for each field.
	usualMetadataBytes = 1200
)

// GRPCStatus returns the status that gRPC sends. Its details travel as metadata, so a long OperationOutcome loses its
// later issues.
func (f *Failure) GRPCStatus() *status.Status {
	if f.grpcStatus != nil {
		return f.grpcStatus
	}
	s := status.New(f.Code, f.Issue.Error())
	room := (maxMetadataBytes - usualMetadataBytes - f.detailBytes) * 3 / 4 // the details are sent in base64
	body := f.outcome()
	if len(body) > room {
		body = shortenOutcome(body, f.Issue, room)
	}
	detailed, err := s.WithDetails(protoadapt.MessageV1Of(&httpbody.HttpBody{ContentType: contentTypeFHIR, Data: body}))
	if err != nil { // only for codes.OK, which no failure has
		return s
	}
	return detailed
}

// shortenOutcome returns an OperationOutcome of at most room bytes, with the first issues of body and one that counts
// the others. If not even the first fits, it returns the beginning of summary.
func shortenOutcome(body []byte, summary *fhir.Issue, room int) []byte {
	const noteBytes = 200
	outcome, err := fhir.ParseJSON(body)
	if err != nil {
		return abridgeIssue(summary)
	}
	all := outcome.Get("issue").List()
	outcome.Set("issue", fhir.NewArray())
	size, kept := len(outcome.JSON())+noteBytes, 0
	for _, issue := range all {
		size += len(issue.JSON()) + len(",")
		if size > room {
			break
		}
		kept++
	}
	if kept == 0 {
		return abridgeIssue(summary)
	}
	note := fhir.Object("severity", "information", "code", "incomplete", "diagnostics",
		fmt.Sprintf("%d of %d issues are omitted, because a gRPC error is limited to 8 KiB", len(all)-kept, len(all)))
	outcome.Set("issue", fhir.NewArray(append(slices.Clip(all[:kept]), note)...))
	return outcome.JSON()
}

// abridgeIssue returns an OperationOutcome with an issue's code and the beginning of its diagnostics.
func abridgeIssue(issue *fhir.Issue) []byte {
	short := fhir.Issue{Severity: issue.Severity, Type: issue.Type, Coding: issue.Coding}
	short.Coding.Display, short.Diagnostics = fhir.Truncate(issue.Coding.Display), fhir.Truncate(issue.Diagnostics)
	return fhir.OutcomeJSON(&short)
}
