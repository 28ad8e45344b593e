package edge

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// decision is the transaction that loads one resource.
type decision struct {
	Ask
	// answer is the response from the last run of the transaction function.
	answer fhir.Answer
}

// result returns the response to a transaction that has finished.
func (d *decision) result(c *call, decided Decided, err error) (fhir.Answer, error) {
	if err != nil {
		return fhir.Answer{}, err
	}
	c.saw(decided.Position, 0)
	return d.answer, nil
}

// replay renders the outcome of the original of a repeated request: from a view
// that holds the original, of the subject whose record it was answered with.
func (e *Edge) replay(ctx context.Context, decided Decided, render service.ReplayFunc) (fhir.Answer, error) {
	view, err := e.cluster.View(ctx, decided.Replay.Subject, cluster.Freshness{Position: decided.Position})
	if err != nil {
		return fhir.Answer{}, err
	}
	defer view.Close()
	return render(view, *decided.Replay)
}

// requestOn is what a retry of the call is recognised by: the caller, what it asks for, its X-Request-ID and body. A call
// without a UUID is not remembered, since two callers may have the same small word.
//
// The thing, if any, is one of several that a subject has. Over HTTP the path
// names it, over gRPC the message does: without it two deletions under one X-Request-ID would be
// one, and the second answered without being made.
func (c *call) requestOn(thing string, body []byte) record.RequestID {
	id, path := c.header(headerRequestID), c.path
	if !fhir.IsUUID(id) {
		return record.RequestID{}
	}
	if _, native := c.carrier.(metadataCarrier); native && thing != "" {
		path += "/" + thing
	}
	application := c.caller.Application
	if c.behalf != "" {
		application += "/" + c.behalf
	}
	return service.NewRequestID(application, c.method, path, id, body)
}
