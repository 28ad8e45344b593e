package service

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Keeper is a service that keeps records of messages that are published to subscribers.
type Keeper interface {
	// Keep is called for each valid message before it is forwarded, and again for a retry. An error
	// refuses the message, so one that the service has no use for is none.
	Keep(context.Context, Call, Published) error
}

// Published is a message of the events service.
type Published struct {
	// Event is the name of its type, such as vaccinations-1.
	Event  string
	Person fhir.Number
	// Withdraws: it takes an earlier message back.
	Withdraws bool
	// Bundle is the message, in FHIR STU3. It must not be changed.
	Bundle *fhir.Value
	// Request is what a retry is recognised by.
	Request record.RequestID
}
