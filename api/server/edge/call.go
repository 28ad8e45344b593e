package edge

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/cluster"
	"vertebra/index"
	"vertebra/storage/record"
)

var _ service.Call = (*call)(nil)

// Caller implements service.Call.
func (c *call) Caller() access.Caller { return c.caller }

// ActFor implements service.Call.
func (c *call) ActFor(organisation string) { c.caller.Organisation = organisation }

// OnBehalfOf implements service.Call.
func (c *call) OnBehalfOf(organisation string) { c.behalf = organisation }

// Header implements service.Call.
func (c *call) Header(name string) string { return c.sentWith().header(name) }

// Request implements service.Call.
func (c *call) Request(body []byte) record.RequestID { return c.requestOn("", body) }

// RequestOn implements service.Call.
func (c *call) RequestOn(thing string, body []byte) record.RequestID { return c.requestOn(thing, body) }

// About implements service.Call.
func (c *call) About(subject record.Subject) { c.about(subject) }

// Assigned implements service.Call, by what this node has known for a second at most. Nothing new is taken for an
// invalidated number: a caller that has the person's right one would never find it.
func (c *call) Assigned(ctx context.Context, n fhir.Number, refusal error) error {
	return c.edge.glance(ctx, record.Subject(n), cluster.Freshness{Level: cluster.Bounded, MaxAge: standingAge}, func(v View) error {
		holder, err := people.HolderOf(v, n)
		if err == nil && holder.Invalidated {
			return refusal
		}
		return err
	})
}

// Look implements service.Call. It has a view of its own also in a batch, whose reads share one: another may be in use.
func (c *call) Look(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
	c.about(subject)
	view, err := c.edge.cluster.View(ctx, subject, c.freshness)
	if err != nil {
		return err
	}
	defer view.Close()
	c.saw(view.Position(), view.Age())
	return look(view)
}

// RequestPart implements service.Call.
func (c *call) RequestPart(part int, body []byte) record.RequestID {
	return service.NewRequestID(c.caller.Application, c.method, c.path, c.header(headerRequestID)+"/"+strconv.Itoa(part), body)
}

// Path implements service.Call.
func (c *call) Path() string { return c.path }

// Steps implements service.Call.
func (c *call) Steps() service.Steps { return &steps{call: c} }

// steps implements service.Steps. Its lock is for what the call has seen.
type steps struct {
	call *call
	mu   sync.Mutex
}

func (s *steps) saw(p cluster.Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.call.saw(p, 0)
}

// Look implements service.Steps.
func (s *steps) Look(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
	return s.call.edge.glance(ctx, subject, cluster.Freshness{}, func(v View) error {
		s.saw(v.Position())
		return look(v)
	})
}

// Decide implements service.Steps.
func (s *steps) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
	decided, err := s.call.edge.cluster.Decide(ctx, subject, request, s.call.edge.Followed(rule))
	if err != nil {
		return nil, err
	}
	s.saw(decided.Position)
	return decided.Replay, nil
}

// Unchanged implements service.Steps.
func (s *steps) Unchanged(err error) bool { return service.Is[*cluster.RetryError](err) }

// AboutNamed implements service.Call.
func (c *call) AboutNamed() {
	for _, person := range c.named() {
		c.about(person)
	}
}

// Search implements service.Call.
func (c *call) Search(ctx context.Context, q *index.Query) (service.Found, error) {
	found, err := c.edge.cluster.Search(ctx, q, c.freshness)
	if err == nil && !found.TooMany {
		c.saw(found.Position, found.Age)
	}
	found.TooMany = found.TooMany || errors.Is(err, cluster.ErrTooBroad)
	return foundBy(found), err
}

// Read implements service.Call.
func (c *call) Read(ctx context.Context, subject record.Subject, rule func(record.Reader) (fhir.Answer, error)) (fhir.Answer, error) {
	return c.ReadPerson(ctx, fhir.Number(subject), func(r record.Reader, _ access.Caller, _ fhir.Number) (fhir.Answer, error) { return rule(r) })
}

// ReadPerson implements service.Call.
func (c *call) ReadPerson(ctx context.Context, n fhir.Number, rule func(record.Reader, access.Caller, fhir.Number) (fhir.Answer, error)) (fhir.Answer, error) {
	for range people.MaxHops {
		view, done, err := c.edge.open(ctx, c, record.Subject(n))
		if err != nil {
			return fhir.Answer{}, err
		}
		answer, err := rule(view, c.caller, n)
		done()
		by, superseded := supersededBy(err)
		if !superseded {
			return answer, err
		}
		n = by
	}
	return fhir.Answer{}, people.ErrCircle
}

// Decide implements service.Call.
func (c *call) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (fhir.Decision, error), replay func(record.Reader, record.Outcome) (fhir.Answer, error)) (fhir.Answer, error) {
	return c.DecidePerson(ctx, fhir.Number(subject), request, func(r record.Reader, _ fhir.Number) (fhir.Decision, error) { return rule(r) }, replay)
}

// DecidePerson implements service.Call. The cluster may run the rule in a goroutine of its own, where nobody else would catch a
// panic.
func (c *call) DecidePerson(ctx context.Context, n fhir.Number, request record.RequestID, rule func(record.Reader, fhir.Number) (fhir.Decision, error), replay func(record.Reader, record.Outcome) (fhir.Answer, error)) (fhir.Answer, error) {
	over := c.edge.unwatched() // one function less between a call and its rule: what is watched is noted here
	now := over.Now()
	for range people.MaxHops {
		var made fhir.Decision
		subject := record.Subject(n)
		note(ctx, subject)
		decided, err := over.Decide(ctx, subject, request, func(v record.Reader) (m record.Mutation, err error) {
			defer func() {
				if p := recover(); p != nil {
					err = panicked(p)
				}
			}()
			if leadsOn(subject) {
				v = watchedReader{v, ctx}
			}
			if made, err = rule(v, n); err == nil {
				err = c.edge.follow(v, &made.Mutation, now)
			}
			return made.Mutation, err
		})
		if by, superseded := supersededBy(err); superseded {
			n = by
			continue
		}
		if err != nil {
			return fhir.Answer{}, err
		}
		c.saw(decided.Position, 0)
		if decided.Replay == nil {
			return made.Answer, nil
		}
		return c.edge.replay(ctx, c, decided, func(v record.Reader, o record.Outcome) (fhir.Answer, error) { return replay(v, o) })
	}
	return fhir.Answer{}, people.ErrCircle
}

// Walk implements service.Call.
func (c *call) Walk(ctx context.Context, p alias.Procedure) error {
	for {
		step, more := p.Next(c.edge.cluster.Now())
		if !more {
			return nil
		}
		if step.Wait > 0 {
			if err := service.Pause(ctx, step.Wait); err != nil {
				return err
			}
		}
		decided, err := c.edge.cluster.Decide(ctx, step.Subject, step.Request, func(v record.Reader) (record.Mutation, error) { return step.Rule(v) })
		if err == nil {
			c.saw(decided.Position, 0)
		}
		p.Heard(decided.Replay, err)
	}
}
