package service

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// PublishHook is the type of Hooks.OnPublish. The warning, if any, is for validate.Warn. A hook that does not store a
// message of its kind must say so there.
type PublishHook func(context.Context, Call, PublishedMessage) (warning string, err error)

// PublishedMessage is a message of the events service.
type PublishedMessage struct {
	// Event is the name of its type, such as vaccinations-1.
	Event  string
	Person fhir.Number
	// Withdraws reports that the message retracts an earlier one, and Updates that it says that it replaces one.
	Withdraws, Updates bool
	// Bundle is the message, in FHIR STU3. It must not be changed.
	Bundle *fhir.Value
	// Request identifies retries.
	Request record.RequestID
}
