package operations

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/mirror"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/events"
	"vertebra/cluster/versions"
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

// changeOnce runs a transaction about a list or a membership, unless an earlier attempt of the request has. A late retry
// would otherwise undo the client's next change.
func changeOnce(ctx context.Context, c service.Call, resource string, subject record.Subject, change txn.Func) error {
	request := c.Request().ResourceID(resource, nil)
	_, err := c.Store().UpdateOnce(ctx, subject, request, txn.Repeatable(func(tx *txn.Tx) error {
		tx.SetOutcome(request, record.Outcome{Status: 204, Subject: subject})
		return change(tx)
	}))
	return err
}

// AddToList implements vertebrav1.EventSignalsServer.
func (s *signalsServer) AddToList(ctx context.Context, r *vertebrav1.ListMemberRequest) (*httpbody.HttpBody, error) {
	add := service.Operation{Name: "AddToList", Writes: true}
	return s.serveMembership(ctx, add, r, func(ctx context.Context, c service.Call, m events.Membership) error {
		var err error
		if m.Generation, err = s.openList(ctx, m.List); err != nil {
			return err
		}
		err = s.env.Mirrored(ctx, settingsAge, func(_ record.Reader, mirrors mirror.Set) error {
			m.Deleted = mirrors[record.PatientLists].(*events.DeletedLists)
			return nil
		})
		if err != nil {
			return err
		}
		hint := &prefetch.Hint{Keys: people.KeysOfEach(people.DecisionKey("")), Tables: []record.Table{record.PatientLists}}
		return changeOnce(prefetch.With(ctx, hint), c, r.GetName(), record.Subject(m.Number), m.Add)
	})
}

// openList returns the generation of a list, which it creates if necessary. Its read is linearizable, because a patient who
// was added to a deleted generation would not be followed.
func (s *signalsServer) openList(ctx context.Context, list events.PatientList) (generation uint64, err error) {
	var exists bool
	hint := &prefetch.Hint{Keys: []record.Key{{Table: record.PatientLists}}} // wait for no other write in flight
	err = s.env.Store.View(prefetch.With(ctx, hint), list.Subject(), func(r record.Reader) (err error) {
		generation, exists, err = list.Generation(r)
		return err
	})
	if err != nil {
		return 0, err
	}
	if exists {
		return generation, nil
	}
	err = s.env.Store.Update(ctx, list.Subject(), txn.Repeatable(func(tx *txn.Tx) (err error) {
		generation, err = list.Create(tx)
		return err
	}))
	return generation, err
}

// DeleteList implements vertebrav1.EventSignalsServer.
func (s *signalsServer) DeleteList(ctx context.Context, r *vertebrav1.DeleteListRequest) (*httpbody.HttpBody, error) {
	o := service.Operation{Name: "DeleteList", Writes: true}
	return s.serve(ctx, o, subscribers, nil, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		list, err := events.ParseList(c.Caller().Application, r.GetName())
		if err != nil {
			return fhir.Response{}, err
		}
		if !s.env.Supports(versions.Release11) { // an older node would go on matching its members
			return fhir.Response{}, events.NewSignalError(503, "A list cannot be deleted until the cluster's upgrade is finalised")
		}
		return fhir.Response{Status: 204}, changeOnce(ctx, c, r.GetName(), list.Subject(), list.Delete)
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
		if s.env.Supports(versions.Release11) { // a removal then leaves a note for the archives
			note := record.ProtectionNote(m.Key(""), time.Time{})
			ctx = prefetch.With(ctx, &prefetch.Hint{Keys: people.KeysOfEach(m.Key(""), note.Key)})
		}
		for _, l := range listed {
			if err := changeOnce(ctx, c, r.GetName(), record.Subject(l.number), m.Remove); err != nil {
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
		if err != nil {
			return err
		}
		notFound := events.NewSignalError(404, "Not found")
		if len(listed) == 0 {
			return notFound
		}
		// Only the newest generation can still exist.
		newest := slices.MaxFunc(listed, func(a, b listing) int { return cmp.Compare(a.generation, b.generation) })
		return c.View(ctx, m.List.Subject(), func(r record.Reader) error {
			deleted, err := m.List.IsDeleted(r, newest.generation)
			if err != nil {
				return err
			}
			if deleted {
				return notFound
			}
			return nil
		})
	})
}

// listing is an NHS number on one generation of a list.
type listing struct {
	number     fhir.Number
	generation uint64
}

// listedNumbers returns those of a patient's NHS numbers that are on any generation of a list.
func listedNumbers(ctx context.Context, view people.ViewFunc, m events.Membership) (listed []listing, _ error) {
	err := view.Each(ctx, m.Number, func(r record.Reader, of people.Holder) error {
		generation, found, err := m.Stored(r, of.Number)
		if found {
			listed = append(listed, listing{of.Number, generation})
		}
		return err
	})
	if errors.Is(err, people.ErrCircle) { // such numbers count as invalidated, and a list does not reveal that
		return listed, nil
	}
	return listed, err
}
