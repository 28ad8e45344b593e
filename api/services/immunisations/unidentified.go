package immunisations

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A vaccination without an NHS number is stored under a placeholder subject, which is that of its identifier's alias.
// When a PUT supplies the number, the record moves to the patient's shard in three transactions:
//
//  1. The PUT stores the new version under the placeholder, with the patient as its owner. It never changes again.
//  2. The patient's shard gets a copy, with the signal and the outcome of the request.
//  3. The identifier's alias is redirected, and the placeholder's record is marked as deleted. It remains in order to
//     lead from the id to the patient.
//
// Steps 2 and 3 are idempotent. Every request that meets an unfinished move completes it first, and so does a task.
// If the patient gets a new identity before step 2, the number accepts no more records, and step 1 is undone.

// moveRetry is how long the task waits before it tries to complete a move.
const moveRetry = 2 * time.Second

// errMoved reports that a record received an NHS number after the request had located it.
var errMoved = errors.New("immunisations: the record has moved to its patient")

// errFormerIdentity reports that a record can never move to its owner, who has a new identity.
var errFormerIdentity = errors.New("immunisations: the number belongs to a former identity")

// move identifies the patient who owns a record that is stored under a placeholder.
type move struct {
	// owner is empty while the record has no NHS number.
	owner record.Subject
	// request identifies the PUT that supplied the number.
	request record.RequestID
}

func isPlaceholder(subject record.Subject) bool {
	return strings.HasPrefix(string(subject), identifierKind+"/")
}

// subject returns the NHS number or the placeholder under which a new record is stored.
func (d draft) subject() fhir.Number {
	if d.person == "" {
		return fhir.Number(identifierOf(d.resource).name().Subject())
	}
	return d.person
}

// prepareMove makes the change of an unidentified record assign it to the patient of an NHS number.
func (ch *change) prepareMove(ctx context.Context, to fhir.Number) error {
	patient, err := ch.begin(ctx, ch.call, to, ch.request)
	if err != nil {
		return err
	}
	if patient.holder.Invalidated {
		return invalidatedNumber()
	}
	// The outcome of the request is stored with the patient, where a retry looks for it.
	ch.move, ch.request = move{patient.person, ch.request}, service.RequestFor(ch.request, patient.person)
	return ch.call.Store().View(ctx, patient.person, func(r record.Reader) error {
		count, _, err := r.Get(identifierKey(patient.person, alias.Name{}))
		if err == nil && count.Version >= maxRecords {
			return tooManyRecords()
		}
		return err
	})
}

// follow returns the subject that has the record of a key now, and completes a move to it if necessary.
func (s *server) follow(ctx context.Context, steps service.Store, key record.Key) (record.Subject, error) {
	if !isPlaceholder(key.Subject) {
		return key.Subject, nil
	}
	var left vaccination
	err := steps.View(ctx, key.Subject, func(r record.Reader) (err error) {
		left, err = load(r, key)
		left.record.Key, left.record.Body = key, bytes.Clone(left.record.Body) // it outlives the view
		return err
	})
	switch {
	case err != nil || left.owner == "":
		return key.Subject, err
	case left.deleted:
		return left.owner, nil
	}
	if err := s.finishMove(ctx, steps, left); !errors.Is(err, errFormerIdentity) {
		return left.owner, err
	}
	return key.Subject, steps.Update(ctx, key.Subject, txn.Repeatable(func(tx *txn.Tx) error { return undoMove(tx, key, left.move) }))
}

// undoMove restores the version from before a move, unless that has been done.
func undoMove(tx *txn.Tx, key record.Key, m move) error {
	moving := false
	for rec, err := range tx.History(key) {
		if err != nil {
			return err
		}
		version, err := decode(rec)
		if err != nil {
			return err
		}
		if version.move != m {
			if moving {
				vaccinations.Put(tx, key, version)
			}
			return nil
		}
		moving = true
	}
	return txn.ErrCorrupt
}

// finishMove takes steps 2 and 3 for a record that has an owner.
func (s *server) finishMove(ctx context.Context, steps service.Store, left vaccination) error {
	ch, err := s.changeOf(ctx, fhir.Number(left.owner), left.request)
	if err != nil {
		return err
	}
	name := alias.Name{Kind: identifierKind, ID: left.identifier}
	seed := sha256.Sum256(left.attempt[:])
	next := left
	next.move, next.attempt = move{}, alias.Attempt(seed[:len(left.attempt)])
	next.record = record.Record{Key: vaccinations.Key(left.owner, left.id()), Body: left.record.Body}
	_, err = steps.UpdateOnce(ctx, left.owner, left.request, func(tx *txn.Tx) error {
		if there, err := load(tx, next.record.Key); err != nil || there.record.Version != 0 {
			return err
		}
		switch decision, err := people.DecisionOf(tx, fhir.Number(left.owner)); {
		case err != nil:
			return err
		case decision.Kind == people.DecidedNewIdentity:
			return errFormerIdentity
		}
		ch.count(tx)
		ch.link(tx, name, left.id())
		return ch.store(tx, next, "UPDATE", 200)
	})
	if err != nil {
		return err
	}
	key := left.record.Key
	return steps.Update(ctx, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		retired, err := load(tx, key)
		if err != nil || !retired.current() {
			return err
		}
		retired.deleted = true
		vaccinations.Put(tx, key, retired)
		alias.Redirect(tx, name, alias.Alias{Attempt: next.attempt, Person: left.owner})
		return nil
	}))
}

// retryMove is the task that completes a move. A record is due only while its move is unfinished.
func (s *server) retryMove(_ record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	return func(ctx context.Context) service.Timer {
		_, _ = s.follow(ctx, s.env.Store, key) // after a failure the record is still current, and is postponed
		return postponeMove
	}, nil
}

func postponeMove(tx *txn.Tx, key record.Key, now time.Time) error {
	left, err := load(tx, key)
	if err == nil && left.current() && left.owner != "" {
		vaccinations.Put(tx, key, left, record.Due(now.Add(moveRetry)))
	}
	return err
}
