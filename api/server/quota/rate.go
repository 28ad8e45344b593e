package quota

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ErrBadRate is wrapped by errors for invalid limits.
var ErrBadRate = errors.New("quota: invalid limit")

// Rate is a number of requests per interval. The zero value is unlimited.
type Rate struct {
	Requests int
	// Interval is a whole number of seconds.
	Interval time.Duration
}

// units lists the interval units, largest first.
var units = [...]struct {
	name, letter string
	length       time.Duration
}{{"day", "d", 24 * time.Hour}, {"hour", "h", time.Hour}, {"minute", "m", time.Minute}, {"second", "s", time.Second}}

// The bounds of a rate.
const (
	maxRequests = 1_000_000_000
	maxInterval = 31 * 24 * time.Hour
)

// ParseRate parses a rate such as 300/1m. Both "" and "none" give the zero Rate. Errors wrap ErrBadRate.
func ParseRate(text string) (Rate, error) {
	if text == "" || text == "none" {
		return Rate{}, nil
	}
	requests, interval, _ := strings.Cut(text, "/")
	n, err := strconv.Atoi(requests)
	if err == nil && len(interval) > 1 {
		for _, unit := range units {
			count, cut := strings.CutSuffix(interval, unit.letter)
			if !cut {
				continue
			}
			i, err := strconv.ParseUint(count, 10, 32)
			r := Rate{n, min(time.Duration(i), maxInterval) * unit.length}
			within := r.Requests > 0 && r.Requests <= maxRequests && r.Interval >= time.Second && r.Interval <= maxInterval && r.Interval%time.Second == 0
			if err == nil && i <= uint64(maxInterval/unit.length) && within {
				return r, nil
			}
		}
	}
	return Rate{}, fmt.Errorf("%w: %.40q is not requests/interval, such as 300/1m, with 1 to %d requests in 1s to %d days",
		ErrBadRate, text, maxRequests, maxInterval/(24*time.Hour))
}

// String returns the rate in the form that ParseRate accepts.
func (r Rate) String() string {
	if r.Requests == 0 {
		return "none"
	}
	count, unit := r.parts()
	return fmt.Sprintf("%d/%d%c", r.Requests, count, unit[0])
}

// Describe formats the rate for error responses, as in "300 requests every 1 minute(s)".
func (r Rate) Describe() string {
	count, unit := r.parts()
	return fmt.Sprintf("%d requests every %d %s(s)", r.Requests, count, unit)
}

func (r Rate) parts() (count int64, unit string) {
	for _, u := range units {
		if r.Interval%u.length == 0 {
			return int64(r.Interval / u.length), u.name
		}
	}
	return int64(r.Interval / time.Second), "second" // unreachable for a parsed Rate
}

// MarshalText implements encoding.TextMarshaler.
func (r Rate) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Rate) UnmarshalText(text []byte) (err error) {
	*r, err = ParseRate(string(text))
	return err
}

// Limit combines a quota and a spike limit. The zero value is unlimited.
type Limit struct {
	// Quota limits the requests per interval.
	Quota Rate `json:"quota,omitzero"`
	// Spike limits the requests per second. Zero means unlimited.
	Spike int `json:"spike,omitempty"`
}

// IsZero reports whether l is unlimited.
func (l Limit) IsZero() bool { return l == Limit{} }

// check returns an error if l is invalid.
func (l Limit) check() error {
	if l.Spike < 0 || l.Spike > maxRequests {
		return fmt.Errorf("%w: a spike of %d a second is not between 0 and %d", ErrBadRate, l.Spike, maxRequests)
	}
	return nil
}

// Limits is a cluster's rate limit configuration. The zero value is unlimited.
type Limits struct {
	// All limits the total of all requests.
	All Limit `json:"all,omitzero"`
	// Application is the default limit for each application.
	Application Limit `json:"application,omitzero"`
	// Services limits each application's use of a service, by service name.
	Services map[string]Limit `json:"services,omitempty"`
	// Operations limits an operation across all applications. The key is service/operation.
	Operations map[string]Limit `json:"operations,omitempty"`
}

// maxNamed limits the size of Services and of Operations.
const maxNamed = 100

// Check returns an error that wraps ErrBadRate if l is invalid.
func (l Limits) Check() error {
	errs := []error{l.All.check(), l.Application.check()}
	for _, named := range []map[string]Limit{l.Services, l.Operations} {
		if len(named) > maxNamed {
			errs = append(errs, fmt.Errorf("%w: at most %d services and %[2]d operations may have one", ErrBadRate, maxNamed))
		}
		for _, limit := range named {
			errs = append(errs, limit.check())
		}
	}
	return errors.Join(errs...)
}

// IsZero reports whether l sets no limit. Applications may still have their own.
func (l Limits) IsZero() bool {
	return l.All.IsZero() && l.Application.IsZero() && len(l.Services) == 0 && len(l.Operations) == 0
}
