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
)

// answer is what came for one person of a question: a body, or the fault that came
// instead.
type answer struct {
	body  []byte
	fault string
	// code is the service's own word for a fault, if it has one.
	code string
	// version is the record's, 0 when it is not told apart from the body; age how old the
	// answer says that it is, or call.NoAge.
	version uint64
	age     time.Duration
	// location is where what was made can be read.
	location string
	// everything is what a stream's result holds.
	everything *vertebrav1.Held
}

// The kinds of fault that are not a status. There are few: they are keys of counts.
const (
	faultTimeout  = "timeout"
	faultNoAnswer = "no answer"
	// faultMissing: the person who must be found is not in the answer.
	faultMissing = "person missing"
	// faultOther: a read was answered with another person, or with what is no Patient.
	faultOther = "other answer"
	// faultStale: the person was found in a version before the one that was written.
	faultStale = "older version"
)

// httpFault begins the kinds of fault that are an HTTP status.
const httpFault = "HTTP "

// faultOfStatus names an HTTP status that is no success.
func faultOfStatus(code int) string { return httpFault + strconv.Itoa(code) }

// faultOf names what kept a call from being answered.
func faultOf(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return faultTimeout
	}
	s, ok := status.FromError(err)
	switch {
	case !ok || s.Code() == codes.Unknown:
		return faultNoAnswer
	case s.Code() == codes.DeadlineExceeded:
		return faultTimeout
	}
	return "gRPC " + s.Code().String()
}

// verdict is what an answer is worth.
type verdict struct {
	fault   string
	tooMany bool
	// gone: another caller had taken what was asked for. It counts neither as right nor as wrong.
	gone bool
}

// judge says whether an answer is right for the question.
func (q question) judge(i int, a answer) verdict {
	switch {
	case a.fault != "":
		return verdict{fault: a.fault}
	case q.record != nil:
		return q.record.judge(a.body)
	case q.query != nil:
		if bytes.HasPrefix(a.body, []byte(`{"resourceType":"OperationOutcome"`)) &&
			gjson.GetBytes(a.body, "issue.0.details.coding.0.code").Str == "TOO_MANY_MATCHES" {
			return verdict{tooMany: true}
		}
		if _, ok := call.Found(a.body, q.numbers[i]); !ok {
			return verdict{fault: faultMissing}
		}
		return verdict{}
	case gjson.GetBytes(a.body, "id").Str != q.numbers[i]:
		return verdict{fault: faultOther}
	}
	return verdict{}
}
