package load

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// A reason never quotes the line.
func TestReasons(t *testing.T) {
	for diagnostics, want := range map[string]string{
		"Invalid value - the person is over 262144 bytes":                     "the person is over 262144 bytes",
		"Invalid value - the test number of its id is that of another person": "the test number of its id is that of another person",
		"Invalid value - 'x' in field 'name/0/use'":                           "INVALID_VALUE in name/0/use",
		"Invalid value - '9434765919 is over 3 bytes' in field 'id'":          "INVALID_VALUE in id: it is no NHS number",
		"Invalid value - '23/04/1975' in field 'birthDate'":                   "INVALID_VALUE in birthDate: a date is written 1975-04-23",
		"Invalid value - '2999-01-01' in field 'resource/birthDate'":          "INVALID_VALUE in resource/birthDate: no such day, or in the future",
		"Invalid value - '1875-01-01' in field 'deceasedDateTime'":            "INVALID_VALUE in deceasedDateTime: no such day, in the future, or before the birth",
		"Invalid value - 'M' in field 'gender'":                               "INVALID_VALUE in gender: it is male, female, other or unknown",

		"The Patient has neither the birth date nor a first name of the person whose NHS number it has": "the details are not those of the NHS number's owner",

		"Invalid value - too many members at byte 9 in 'Smith'": "the line has an object with more than 256 members",
		"Invalid value - nested too deep at byte 70":            "the line has a nesting depth of more than 32 levels",

		"Invalid value - the Smith, 9434765919 is over 262144 bytes":  "INVALID_VALUE",
		"Invalid value - the person is over 262144 bytes: 9434765919": "INVALID_VALUE",
	} {
		outcome := fmt.Sprintf(`{"issue":[{"details":{"coding":[{"code":"INVALID_VALUE"}]},"diagnostics":%q}]}`, diagnostics)
		if got := reasonOf(&vertebrav1.Error{Outcome: []byte(outcome)}); got != want {
			t.Errorf("%s: %q, want %q", diagnostics, got, want)
		}
	}
}

func TestOnlyAPassingConflictIsRetriedForLong(t *testing.T) {
	for name, c := range map[string]struct {
		delay *durationpb.Duration
		want  verdict
	}{"an ID in use": {nil, skipLine}, "contention": {durationpb.New(time.Second), tryAgain}} {
		failure, l := &vertebrav1.Error{Code: int32(codes.Aborted), RetryAfter: c.delay}, &line{}
		var got verdict
		for range maxServerErrors {
			got = verdictOfLine(failure, l)
		}
		if got != c.want {
			t.Errorf("%s: the verdict is %d, want %d", name, got, c.want)
		}
	}
}
