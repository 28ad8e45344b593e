package quota

import (
	"errors"
	"fmt"
)

// Own is what is said of one application alone.
type Own struct {
	Limit
	// Weight is how much of a full node it has beside others; 0 is 1.
	Weight int `json:"weight,omitempty"`
}

// maxWeight bounds weights.
const maxWeight = 100

// Check says why it cannot be, or nothing. Errors: ErrBadRate.
func (o Own) Check() error {
	err := o.check()
	if o.Weight < 0 || o.Weight > maxWeight {
		err = errors.Join(err, fmt.Errorf("%w: a weight of %d is not between 1 and %d", ErrBadRate, o.Weight, maxWeight))
	}
	return err
}

// Set sets a limit: of all, of each application, or by name of a service or an
// operation; the zero Limit takes one away. Errors: ErrBadRate.
func (l *Limits) Set(of, name string, to Limit) error {
	switch {
	case of == "all" && name == "":
		l.All = to
	case of == "each" && name == "":
		l.Application = to
	case of == "service" && validPart(name):
		l.Services = with(l.Services, name, to)
	case of == "operation" && validPart(name):
		l.Operations = with(l.Operations, name, to)
	default:
		return fmt.Errorf("%w: a limit is of all, each, application, service or operation, the last three by name", ErrBadRate)
	}
	return l.Check()
}

const maxPartBytes = 100

func validPart(name string) bool { return name != "" && len(name) <= maxPartBytes }

func with(limits map[string]Limit, name string, to Limit) map[string]Limit {
	if to.IsZero() {
		delete(limits, name)
		return limits
	}
	if limits == nil {
		limits = map[string]Limit{}
	}
	limits[name] = to
	return limits
}

// String is the kind as a metric's label.
func (k Kind) String() string {
	return [...]string{"none", "quota", "spike", "all", "operation"}[k]
}

// Refusal is a request that is one too many.
type Refusal struct {
	Verdict
	// Name is the application's, for people.
	Name string
	// Create: it was for a new person, for which the contract has a text of its own.
	Create bool
}

// Error implements error.
func (r *Refusal) Error() string { return "quota: over the " + r.Refused.String() + " limit" }

// See is where the contract's texts send who is limited.
const see = "Please see: https://digital.nhs.uk/developer/guides-and-documentation/reference-guide#rate-limits for more details."

// Text is what the caller is told (demographics contract 1.3).
func (r *Refusal) Text() string {
	switch {
	case r.Refused == KindQuota:
		return "Your application, " + r.Name + ", has exceeded its quota of " + r.Quota.Words() + " and is being rate limited. " + see
	case r.Refused == KindSpike:
		return "Your application, " + r.Name + ", has created a spike in traffic and is being rate limited. Please reduce the frequency of your requests. " + see
	case r.Refused == KindOperation && r.Create:
		return "There have been too many Create Patient requests. Please try again later."
	}
	return BusyText
}

// BusyText is what is said when it is not the caller's doing alone.
const BusyText = "This API is currently receiving a high volume of requests and is being rate limited. " + see
