package quota

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ErrBadRate is returned for a quota that is none. What it wraps says why.
var ErrBadRate = errors.New("quota: no such rate")

// Rate is so many requests in an interval. The zero Rate limits nothing.
type Rate struct {
	Requests int
	// Interval is a whole number of seconds.
	Interval time.Duration
}

// units are those of intervals, largest first.
var units = [...]struct {
	name, letter string
	length       time.Duration
}{{"day", "d", 24 * time.Hour}, {"hour", "h", time.Hour}, {"minute", "m", time.Minute}, {"second", "s", time.Second}}

// The bounds of a rate.
const (
	maxRequests = 1_000_000_000
	maxInterval = 31 * 24 * time.Hour
)

// ParseRate reads what String writes, such as 300/1m; "" and "none" are the zero Rate.
// Errors: ErrBadRate.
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
	return Rate{}, fmt.Errorf("%w: %.40q is not requests/interval, such as 300/1m", ErrBadRate, text)
}

// String is the rate as ParseRate reads it.
func (r Rate) String() string {
	if r.Requests == 0 {
		return "none"
	}
	count, unit := r.parts()
	return fmt.Sprintf("%d/%d%c", r.Requests, count, unit[0])
}

// Words are the rate as the contract's text has it: "300 requests every 1 minute(s)".
func (r Rate) Words() string {
	count, unit := r.parts()
	return fmt.Sprintf("%d requests every %d %s(s)", r.Requests, count, unit)
}

func (r Rate) parts() (count int64, unit string) {
	for _, u := range units {
		if r.Interval%u.length == 0 {
			return int64(r.Interval / u.length), u.name
		}
	}
	return int64(r.Interval / time.Second), "second" // no Rate that ParseRate made
}

// MarshalText implements encoding.TextMarshaler.
func (r Rate) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Rate) UnmarshalText(text []byte) (err error) {
	*r, err = ParseRate(string(text))
	return err
}

// Limit is what one caller may do. The zero Limit limits nothing.
type Limit struct {
	// Quota is how many requests an interval may have.
	Quota Rate `json:"quota,omitzero"`
	// Spike is how many a second may have; 0 for any.
	Spike int `json:"spike,omitempty"`
}

// IsZero reports whether the limit limits nothing.
func (l Limit) IsZero() bool { return l == Limit{} }

// check says why a limit cannot be.
func (l Limit) check() error {
	if l.Spike < 0 || l.Spike > maxRequests {
		return fmt.Errorf("%w: a spike of %d a second", ErrBadRate, l.Spike)
	}
	return nil
}

// Limits are those of a cluster. The zero Limits limit nothing.
type Limits struct {
	// All is for everything together.
	All Limit `json:"all,omitzero"`
	// Application is for each application that has none of its own.
	Application Limit `json:"application,omitzero"`
	// Services are for each application within a service, by the service's name.
	Services map[string]Limit `json:"services,omitempty"`
	// Operations are for an operation, all applications together, by service/operation.
	Operations map[string]Limit `json:"operations,omitempty"`
}

// maxNamed bounds the limits by name.
const maxNamed = 100

// Check says why limits cannot be, or nothing. Errors: ErrBadRate.
func (l Limits) Check() error {
	errs := []error{l.All.check(), l.Application.check()}
	for _, named := range []map[string]Limit{l.Services, l.Operations} {
		if len(named) > maxNamed {
			errs = append(errs, fmt.Errorf("%w: too many by name", ErrBadRate))
		}
		for _, limit := range named {
			errs = append(errs, limit.check())
		}
	}
	return errors.Join(errs...)
}

// IsZero reports whether nothing is limited, but for what applications have of their own.
func (l Limits) IsZero() bool {
	return l.All.IsZero() && l.Application.IsZero() && len(l.Services) == 0 && len(l.Operations) == 0
}
