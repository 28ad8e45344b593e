package edge

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// decision is what a call wants decided about a subject.
type decision struct {
	subject record.Subject
	request record.RequestID
	rule    func(record.Reader) (fhir.Decision, error)
	// replay renders the answer of a request that was decided before; nil without a request.
	replay func(record.Reader, record.Outcome) (fhir.Answer, error)
	// answer is what the rule answered with last.
	answer fhir.Answer
}

// ask is the decision as the cluster takes it. The cluster may run the rule in a goroutine of
// its own, where nobody else would catch a panic.
func (d *decision) ask() Ask {
	return Ask{Subject: d.subject, Request: d.request, Rule: func(v record.Reader) (m record.Mutation, err error) {
		err = Caught(func() error {
			made, err := d.rule(v)
			d.answer, m = made.Answer, made.Mutation
			return err
		})
		return m, err
	}}
}

// Caught runs a piece of work whose panic is its error.
func Caught(work func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicked(p)
		}
	}()
	return work()
}

// decide has the rule's decision made and answers as it says. A request that was
// decided before is answered by replay instead: its outcome, rendered again
// through the caller's own filter.
func (e *Edge) decide(ctx context.Context, c *call, subject record.Subject, request record.RequestID, rule func(record.Reader) (fhir.Decision, error), replay func(record.Reader, record.Outcome) (fhir.Answer, error)) (fhir.Answer, error) {
	d := &decision{subject: subject, request: request, rule: rule, replay: replay}
	ask := d.ask()
	decided, err := e.cluster.Decide(ctx, ask.Subject, ask.Request, ask.Rule)
	return e.decided(ctx, c, d, decided, err)
}

// decided is the answer of a decision that was taken.
func (e *Edge) decided(ctx context.Context, c *call, d *decision, decided Decided, err error) (fhir.Answer, error) {
	if err != nil {
		return fhir.Answer{}, err
	}
	c.saw(decided.Position, 0)
	if decided.Replay == nil {
		return d.answer, nil
	}
	return e.replay(ctx, c, decided, d.replay)
}

// replay renders the outcome of the original of a repeated request: from a view
// that holds the original, of the subject whose record it was answered with.
func (e *Edge) replay(ctx context.Context, c *call, decided Decided, render func(record.Reader, record.Outcome) (fhir.Answer, error)) (fhir.Answer, error) {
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
