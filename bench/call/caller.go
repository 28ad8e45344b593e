package call

import "strconv"

// Caller selects the token with which a request is sent to a node that does not trust gateway headers.
type Caller string

// The callers.
const (
	// Worker is a healthcare worker who may update patients, prescribe and dispense.
	Worker Caller = ""
	// Provider is an application that loads, subscribes, vaccinates, refers and offers slots.
	Provider Caller = "provider"
	// Booker is an application of another organisation, which books the provider's slots.
	Booker Caller = "booker"
)

// Registrars is the number of callers that share the registrations of deaths, each of which has a rate limit.
const Registrars = 16

// Registrar returns the caller that sends a registration.
func Registrar(registration uint64) Caller {
	return Caller("registrar-" + strconv.FormatUint(registration%Registrars, 10))
}
