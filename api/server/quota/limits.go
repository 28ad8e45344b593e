package quota

import (
	"errors"
	"fmt"
)

// ApplicationLimit holds the settings for one application.
type ApplicationLimit struct {
	Limit
	// Weight is the application's relative share of an overloaded node. Zero means 1.
	Weight int `json:"weight,omitempty"`
}

// maxWeight bounds weights.
const maxWeight = 100

// Check returns an error that wraps ErrBadRate if o is invalid.
func (o ApplicationLimit) Check() error {
	err := o.check()
	if o.Weight < 0 || o.Weight > maxWeight {
		err = errors.Join(err, fmt.Errorf("%w: a weight of %d is not between 1 and %d", ErrBadRate, o.Weight, maxWeight))
	}
	return err
}

// Get returns the limit that [Limits.Set] sets for of and name. It is zero if there is none.
func (l *Limits) Get(of, name string) Limit {
	switch of {
	case "all":
		return l.All
	case "each":
		return l.Application
	case "service":
		return l.Services[name]
	case "operation":
		return l.Operations[name]
	}
	return Limit{}
}

// Set sets one limit, or removes it if to is zero. of is "all" or "each", or "service" or "operation" with a name.
// Errors wrap ErrBadRate.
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
		return fmt.Errorf("%w: choose all or each, or else application, service or operation and a name", ErrBadRate)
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

// String returns the kind's metric label.
func (k Kind) String() string {
	return [...]string{"none", "quota", "spike", "all", "operation"}[k]
}

// LimitError is the error for a request that exceeds a limit.
type LimitError struct {
	Verdict
	// Name is the application's display name.
	Name string
	// Create is set for a request to create a patient, which has its own error text.
	Create bool
}

// Error implements error.
func (r *LimitError) Error() string { return "quota: over the " + r.Exceeded.String() + " limit" }

// see is the closing sentence of the national rate limit messages.
const see = "Please see: https://digital.nhs.uk/developer/guides-and-documentation/reference-guide#rate-limits for more details."

// Text returns the message for the client.
func (r *LimitError) Text() string {
	switch {
	case r.Exceeded == KindQuota:
		return "Your application, " + r.Name + ", has exceeded its quota of " + r.Quota.Describe() + " and is being rate limited. " + see
	case r.Exceeded == KindSpike:
		return "Your application, " + r.Name + ", has created a spike in traffic and is being rate limited. Please reduce the frequency of your requests. " + see
	case r.Exceeded == KindOperation && r.Create:
		return "There have been too many Create Patient requests. Please try again later."
	}
	return BusyText
}

// Detail names the limit, which most of the national messages do not.
func (r *LimitError) Detail() string {
	scope := "this application"
	switch r.Exceeded {
	case KindAll:
		scope = "all applications together"
	case KindOperation:
		scope = "this operation, for all applications together"
	}
	if r.spike > 0 {
		return fmt.Sprintf("the limit is %d requests a second for %s", r.spike, scope)
	}
	return fmt.Sprintf("the limit is %s for %s", r.Quota.Describe(), scope)
}

// BusyText is the message for an overload that is not specific to the caller.
const BusyText = "This API is currently receiving a high volume of requests and is being rate limited. " + see
