package identity

import (
	"cmp"
	"context"
	"io"
	"net/url"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A legal hold is stored under each of its patient's numbers, because a timer can read only its own shard. A merge
// spreads it to the other numbers, and after an unmerge both patients have it.

const (
	// maxHolds limits the holds that operators can place on one patient.
	maxHolds = 32
	// maxListedHolds limits the NHS numbers in one page of the list of holds.
	maxListedHolds = 1000
)

// heldNumber is an NHS number with its holds.
type heldNumber struct {
	NHSNumber string        `json:"nhsNumber"`
	Holds     []people.Hold `json:"holds"`
	// Unknown reports that a hold was placed on a number without a Patient, which may have been mistyped.
	Unknown bool `json:"unknown,omitempty"`
}

// readHoldRequest decodes a request to place or release a hold, and records it in the request's audit entry.
func (s *server) readHoldRequest(ctx context.Context, body io.Reader) (n fhir.Number, h people.Hold, err error) {
	var req struct {
		NHSNumber string `json:"nhsNumber"`
		Reference string `json:"reference"`
		Reason    string `json:"reason"`
	}
	if err := service.DecodeOperation(body, &req); err != nil {
		return n, h, err
	}
	n, numberErr := s.operatorNumber(ctx, req.NHSNumber)
	reference, referenceErr := operatorText("reference", req.Reference)
	reason, reasonErr := operatorText("reason", req.Reason)
	service.AdminAudit(ctx).SetTarget(reference, reason)
	h = people.Hold{Reference: reference, Reason: reason, Placed: s.env.Now().UTC()}
	return n, h, cmp.Or(numberErr, referenceErr, reasonErr)
}

// placeHold adds a hold under all numbers of a patient, unless they have one with its reference.
func (s *server) placeHold(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	n, hold, err := s.readHoldRequest(ctx, body)
	if err != nil {
		return nil, err
	}
	numbers, all, err := people.ViewFunc(s.env.Store.View).Holds(ctx, n)
	joined := people.JoinHolds(all, []people.Hold{hold})
	if err == nil && len(joined) > max(len(all), maxHolds) {
		return nil, rest.TooMany(maxHolds, "legal holds")
	}
	for i := 0; i < len(numbers) && err == nil; i++ {
		err = s.env.Store.Update(ctx, record.Subject(numbers[i]), func(tx *txn.Tx) error {
			return cmp.Or(rejectErased(tx, numbers[i]), touchFreeLock(tx), addHolds(tx, joined))
		})
	}
	if err == nil { // in case a merge has added a number meanwhile
		err = spreadHolds(ctx, s.env.Store, n)
	}
	if err != nil {
		return nil, err
	}
	held := heldNumber{NHSNumber: string(n), Holds: joined}
	err = s.env.Store.View(ctx, record.Subject(n), func(r record.Reader) error {
		h, err := people.HolderOf(r, n)
		held.Unknown = !h.Known
		return err
	})
	return held, err
}

// addHolds adds the holds that the transaction's subject lacks.
func addHolds(tx *txn.Tx, more []people.Hold) error {
	own, err := people.HoldsOf(tx, fhir.Number(tx.Subject()))
	if joined := people.JoinHolds(own, more); len(joined) > len(own) {
		people.PutHolds(tx, joined)
	}
	return err
}

// spreadHolds gives each number of n's patient the holds of all the others. It skips an erased number.
func spreadHolds(ctx context.Context, store service.Store, n fhir.Number) error {
	numbers, all, err := people.ViewFunc(store.View).Holds(ctx, n)
	for i := 0; i < len(numbers) && len(all) > 0 && err == nil; i++ {
		err = store.Update(ctx, record.Subject(numbers[i]), func(tx *txn.Tx) error {
			decision, err := people.DecisionOf(tx, numbers[i])
			if err != nil || decision.Kind == people.DecidedErasure {
				return err
			}
			return addHolds(tx, all)
		})
	}
	return err
}

// releaseHold removes a hold from all numbers of a patient.
func (s *server) releaseHold(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	n, hold, err := s.readHoldRequest(ctx, body)
	if err != nil {
		return nil, err
	}
	released := func(h people.Hold) bool { return h.Reference == hold.Reference }
	numbers, all, err := people.ViewFunc(s.env.Store.View).Holds(ctx, n)
	if err == nil && !slices.ContainsFunc(all, released) {
		return nil, rest.Error(404, "not-found", "The patient has no legal hold with this reference")
	}
	for i := 0; i < len(numbers) && err == nil; i++ {
		err = s.env.Store.Update(ctx, record.Subject(numbers[i]), func(tx *txn.Tx) error {
			own, err := people.HoldsOf(tx, numbers[i])
			if slices.ContainsFunc(own, released) {
				people.PutHolds(tx, slices.DeleteFunc(own, released))
			}
			return err
		})
	}
	return heldNumber{NHSNumber: string(n), Holds: slices.DeleteFunc(all, released)}, err
}

// listHolds returns a page of the numbers that have holds. It is a POST, because it continues after an NHS number.
func (s *server) listHolds(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	page := struct {
		Held []heldNumber `json:"held"`
		More bool         `json:"more,omitempty"`
	}{Held: []heldNumber{}}
	var req struct {
		After string `json:"after"`
	}
	if err := service.DecodeOperation(body, &req); err != nil {
		return nil, err
	}
	snapshots := s.env.Cluster.Snapshots()
	if snapshots == nil {
		return page, nil
	}
	var at record.Cursor
	if req.After != "" {
		at = record.CursorAfter(record.Subject(req.After))
	}
	visit := func(subject record.Subject, r record.Reader) error {
		all, err := people.HoldsOf(r, fhir.Number(subject))
		if len(all) > 0 {
			service.AdminAudit(ctx).AddPatient(subject)
			page.Held = append(page.Held, heldNumber{NHSNumber: string(subject), Holds: all})
		}
		return err
	}
	moment, err := snapshots.Moment(ctx)
	for err == nil && !at.Done() && len(page.Held) < maxListedHolds {
		at, err = snapshots.Walk(ctx, moment, at, []record.Table{record.LegalHolds}, visit)
	}
	page.More = !at.Done()
	return page, err
}

// reapplyHolds is the service.Protection that keeps the holds which were placed after a restored point in time.
func reapplyHolds(tx *txn.Tx, later record.Record) error {
	if later.Version == 0 {
		return nil
	}
	all, err := txn.DecodeJSON[[]people.Hold](later)
	return cmp.Or(err, addHolds(tx, all))
}
