package bench

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/outcome"
)

// patientResponse is the response for one patient in a request: a body or a fault.
type patientResponse struct {
	body  []byte
	fault string
	// code is the service's error code, if any.
	code string
	// version is the record's version, or 0 if only the body carries it. age is the reported age, or call.NoAge.
	version uint64
	age     time.Duration
	// location is the URL of a created resource.
	location string
	// everything holds all records of a stream result.
	everything *vertebrav1.Held
}

// Faults other than error statuses. They are counter keys, so the set must stay small.
const (
	faultTimeout    = "timeout"
	faultNoResponse = "no answer"
	faultMissing    = outcome.PatientMissing
	faultOther      = outcome.WrongContent
	faultStale      = outcome.StaleRead
	// faultForeign means that a write was not sent, because its NHS number now leads to another record.
	faultForeign = "not a benchmark patient"
	// faultSignature means that a release failed, because the cluster does not trust the prescriber.
	faultSignature = "signature rejected (see bench prepare --prescriber)"
)

// httpFault is the prefix of faults that are HTTP statuses.
const httpFault = "HTTP "

func faultOfStatus(code int) string { return httpFault + strconv.Itoa(code) }

// faultOf classifies the error of a failed call.
func faultOf(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return faultTimeout
	}
	if failure, ok := errors.AsType[*lookupError](err); ok {
		return failure.fault
	}
	s, ok := status.FromError(err)
	switch {
	case !ok || s.Code() == codes.Unknown:
		return faultNoResponse
	case s.Code() == codes.DeadlineExceeded:
		return faultTimeout
	}
	return "gRPC " + s.Code().String()
}

// verdict is the result of checking a response.
type verdict struct {
	fault   string
	tooMany bool
	// gone means that another client had already claimed the item. It is neither a success nor a failure.
	gone bool
}

// check checks the response for the request's ith patient.
func (q readRequest) check(i int, a patientResponse) verdict {
	switch {
	case a.fault != "":
		return verdict{fault: a.fault}
	case q.record != nil:
		return q.record.check(a.body)
	case q.query != nil:
		if bytes.HasPrefix(a.body, []byte(`{"resourceType":"OperationOutcome"`)) &&
			gjson.GetBytes(a.body, "issue.0.details.coding.0.code").Str == "TOO_MANY_MATCHES" {
			return verdict{tooMany: true}
		}
		if _, ok := call.FindResource(a.body, q.numbers[i]); !ok {
			return verdict{fault: faultMissing}
		}
		return verdict{}
	case gjson.GetBytes(a.body, "id").Str != q.numbers[i]:
		return verdict{fault: faultOther}
	}
	return verdict{}
}
