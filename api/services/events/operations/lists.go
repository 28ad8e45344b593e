package operations

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/events"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// serveMembership handles a request about one patient on a list. Its response is 204, unless do fails.
func (s *signalsServer) serveMembership(ctx context.Context, o service.Operation, r *vertebrav1.ListMemberRequest,
	do func(context.Context, service.Call, events.Membership) error) (*httpbody.HttpBody, error) {
	return s.serve(ctx, o, subscribers, nil, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		m, err := events.ParseMembership(c.Caller().Application, r.GetName(), r.GetNhsNumber())
		if err != nil {
			return fhir.Response{}, err
		}
		return fhir.Response{Status: 204}, do(ctx, c, m)
	})
}

// AddToList implements vertebrav1.EventSignalsServer.
func (s *signalsServer) AddToList(ctx context.Context, r *vertebrav1.ListMemberRequest) (*httpbody.HttpBody, error) {
	add := service.Operation{Name: "AddToList", Writes: true}
	return s.serveMembership(ctx, add, r, func(ctx context.Context, c service.Call, m events.Membership) error {
		// No list is ever deleted, so a stale read that finds it is right.
		var exists bool
		err := s.env.Store.Within(settingsAge)(ctx, m.NamesKey().Subject, func(r record.Reader) (err error) {
			exists, err = m.ListExists(r)
			return err
		})
		if err != nil {
			return err
		}
		if !exists {
			if err := s.env.Store.Update(ctx, m.NamesKey().Subject, txn.Repeatable(m.CreateList)); err != nil {
				return err
			}
		}
		hint := &prefetch.Hint{Keys: people.KeysOfEach(people.DecisionKey("")), Tables: []record.Table{record.PatientLists}}
		return c.Store().Update(prefetch.With(ctx, hint), record.Subject(m.Number), txn.Repeatable(m.Add))
	})
}

// RemoveFromList implements vertebrav1.EventSignalsServer.
func (s *signalsServer) RemoveFromList(ctx context.Context, r *vertebrav1.ListMemberRequest) (*httpbody.HttpBody, error) {
	remove := service.Operation{Name: "RemoveFromList", Writes: true}
	return s.serveMembership(ctx, remove, r, func(ctx context.Context, c service.Call, m events.Membership) error {
		ctx = prefetch.With(ctx, &prefetch.Hint{Keys: people.KeysOfEach(m.Key(""))})
		listed, err := listedNumbers(ctx, c.Store().View, m)
		if err != nil {
			return err
		}
		for _, n := range listed {
			if err := c.Store().Update(ctx, record.Subject(n), txn.Repeatable(m.Remove)); err != nil {
				return err
			}
		}
		return nil
	})
}

// CheckList implements vertebrav1.EventSignalsServer.
func (s *signalsServer) CheckList(ctx context.Context, r *vertebrav1.ListMemberRequest) (*httpbody.HttpBody, error) {
	check := service.Operation{Name: "CheckList"}
	return s.serveMembership(ctx, check, r, func(ctx context.Context, c service.Call, m events.Membership) error {
		listed, err := listedNumbers(prefetch.With(ctx, &prefetch.Hint{Keys: people.KeysOfEach(m.Key(""))}), c.View, m)
		if err == nil && len(listed) == 0 {
			return events.NewSignalError(404, "Not found")
		}
		return err
	})
}

// listedNumbers returns those of a patient's NHS numbers that are on a list.
func listedNumbers(ctx context.Context, view people.ViewFunc, m events.Membership) (listed []fhir.Number, _ error) {
	err := view.Each(ctx, m.Number, func(r record.Reader, of people.Holder) error {
		_, found, err := r.Get(m.Key(of.Number))
		if found {
			listed = append(listed, of.Number)
		}
		return err
	})
	if errors.Is(err, people.ErrCircle) { // such numbers count as invalidated, and a list does not reveal that
		return listed, nil
	}
	return listed, err
}
