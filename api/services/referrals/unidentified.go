package referrals

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A referral or booking without an NHS number is stored under a placeholder subject, which is that of its id's alias.
// When an update supplies the number, the record moves to the patient's shard in three transactions:
//
//  1. identify: the placeholder's state names the patient as its owner, and from then on never changes its content
//  2. adopt: the patient's shard gets a copy of the state and content, and a pointer
//  3. finishMove marks the placeholder's state as moved; it remains in order to lead from the id to the patient
//
// Steps 2 and 3 are idempotent. Every request that meets an unfinished move completes it first, and so does a follow-up
// task that step 1 stores. The update itself is then applied on the patient's shard, like any other.
//
// If the patient gets a new identity before step 2, the number accepts no more records. Step 3 then undoes step 1.

// unidentifiedDisplay is the display of a stored reference to a patient without an NHS number.
const unidentifiedDisplay = "Patient without an NHS number"

// errMoved reports that a record received an NHS number after the request had read it.
var errMoved = fmt.Errorf("referrals: the record has moved to its patient: %w", ordering.ErrRestart)

// errFormerIdentity reports that a record can never move to its owner, who has a new identity.
var errFormerIdentity = errors.New("referrals: the number belongs to a former identity")

// placeholderOf returns the placeholder that replaces the NHS number of the unidentified record with the given id.
func placeholderOf(id string) fhir.Number { return fhir.Number(idName(id).Subject()) }

func isPlaceholder(n fhir.Number) bool { return strings.HasPrefix(string(n), idName("").Kind+"/") }

// unidentified reports whether the state is stored under a placeholder.
func (s state) unidentified() bool { return isPlaceholder(fhir.Number(s.Number)) }

// patientReference returns a FHIR Reference to the patient of an NHS number or a placeholder.
func patientReference(n fhir.Number) *fhir.Value {
	if n == "" || isPlaceholder(n) {
		return fhir.Object("type", "Patient", "display", unidentifiedDisplay)
	}
	return fhir.Object("reference", "Patient/"+string(n))
}

// isUnidentifiedReference reports whether a Reference is to a patient, without saying to which one.
func isUnidentifiedReference(reference *fhir.Value) bool {
	return reference.Get("type").Str() == "Patient" && reference.Get("reference") == nil && reference.Get("identifier") == nil
}

// isPatientReference reports whether a Reference in a stored resource is to its patient.
func isPatientReference(reference *fhir.Value) bool {
	return strings.HasPrefix(reference.Get("reference").Str(), "Patient/") || isUnidentifiedReference(reference)
}

// locate returns the NHS number or the placeholder under which a referral or booking is stored.
func (s *server) locate(ctx context.Context, c *call, in people.ViewFunc, kind, id string) (n fhir.Number, err error) {
	if !fhir.IsUUID(id) {
		return "", notFound(kind)
	}
	var left state
	err = in(ctx, idName(id).Subject(), func(r record.Reader) error {
		found, there, err := alias.Locate(r, idName(id))
		switch n = fhir.Number(found.Person); {
		case err != nil:
		case !there:
			err = notFound(kind)
		case isPlaceholder(n):
			left, err = loadState(r, found.Person, strings.ToLower(id))
		}
		return err
	})
	if err != nil || left.Owner == "" {
		return n, err
	}
	if !left.Moved {
		if err := s.finishMove(ctx, c.Store(), left.ID); err != nil {
			return "", err
		}
		return s.locate(ctx, c, c.current, kind, id) // the move may have been undone
	}
	return fhir.Number(left.Owner), nil
}

// findPatient reads the patient and the records that a transition is about. If the transition supplies the NHS number
// of an unidentified record, it sets t.claimant to that patient, and t.person to the placeholder.
func (s *server) findPatient(ctx context.Context, c *call, t *transition) (err error) {
	if t.number != "" {
		if t.person, err = c.personOf(ctx, c.current, t.number, nil); err != nil {
			return err
		}
		if !t.person.Known {
			return notFound("person")
		}
		if err := c.recoverFirstRequests(ctx, t, t.person); err != nil {
			return err
		}
		if t.creates() || t.recordAmong(t.person, c.target.party).Version != 0 {
			return nil
		}
	} else if t.creates() {
		if t.id, err = c.unidentifiedID(ctx); err != nil {
			return err
		}
		t.person, err = c.personOf(ctx, c.current, placeholderOf(t.id), nil)
		return err
	}

	// The message has no NHS number, or its patient does not have the record.
	ids := []string{t.id}
	if t.event == referralResponse {
		indexed, err := c.referralsRequestedBy(ctx, t)
		if err != nil {
			return err
		}
		ids = append(indexed, t.id)
	}
	for _, id := range ids {
		n, err := s.locate(ctx, c, c.current, t.kind, id)
		if issue, ok := errors.AsType[*fhir.Issue](err); ok && issue.Status == 404 {
			continue
		} else if err != nil {
			return err
		}
		if t.number != "" && !isPlaceholder(n) && !slices.Contains(t.person.numbers, n) {
			continue // it is another patient's
		}
		holder, err := c.personOf(ctx, c.current, n, nil)
		if err == nil {
			err = c.recoverFirstRequests(ctx, t, holder)
		}
		if err != nil {
			return err
		}
		if t.recordAmong(holder, c.target.party).Version == 0 {
			if t.number == "" {
				t.person = holder // it may have the outcome of an earlier try
			}
			continue
		}
		named := t.person
		if t.number != "" && isPlaceholder(n) {
			holder.Restrictions = named.Restrictions
			if t.event != referralResponse {
				t.claimant = &named
			}
		}
		t.person = holder
		break
	}
	return nil
}

// unidentifiedID returns the id for a new record without an NHS number. It is derived from the request, so that a retry
// finds the subject of the first try. It skips the ids of booking attempts that failed, which can never be used again.
func (c *call) unidentifiedID(ctx context.Context) (string, error) {
	const maxAttempts = 16
	for attempt := range maxAttempts {
		id, refused := derivedID(string(c.request[:]), "unidentified", strconv.Itoa(attempt)), false
		subject := record.Subject(placeholderOf(id))
		err := c.current(ctx, subject, func(r record.Reader) (err error) {
			_, refused, err = r.Get(fenceKey(subject, id))
			return err
		})
		if err != nil || !refused {
			return id, err
		}
	}
	return "", conflict("This request has failed too often. Send it with a new X-Request-Id")
}

// findBasis lets a booking be based on an unidentified referral, which is not among the records of any patient.
func (s *server) findBasis(ctx context.Context, c *call, t *transition) error {
	id := lastPart(t.focus.Get("basedOn").At(0).Get("reference").Str())
	if t.kind != appointment || !fhir.IsUUID(id) || t.person.state(referral, id).Version != 0 {
		return nil
	}
	subject := record.Subject(placeholderOf(id))
	return c.current(ctx, subject, func(r record.Reader) error {
		basis, err := loadState(r, subject, strings.ToLower(id))
		if basis.Kind == referral && basis.Owner == "" && c.sidesOf(basis) != 0 {
			t.person.states = append(t.person.states, basis)
		}
		return err
	})
}

// requestIndex returns the subject that lists the referrals for which a sender used a Bundle.id. A response names only
// that id, so without an NHS number nothing else leads to the referral.
func requestIndex(from, to party, bundleID string) record.Subject {
	sum := sha256.Sum256([]byte(from.name() + "\x00" + to.name() + "\x00" + strings.ToLower(bundleID)))
	return record.Subject("referral-bundle/" + hex.EncodeToString(sum[:]))
}

// indexRequest adds a request without an NHS number to its requestIndex. The entry is written before the referral, and
// is harmless if the request then fails.
func (c *call) indexRequest(ctx context.Context, t *transition) error {
	key := record.Key{Subject: requestIndex(t.next.Sender, t.next.Receiver, t.sent.bundle.Get("id").Str()), Table: record.ReferralRequests, Rest: t.next.ID}
	return c.Store().Update(ctx, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		if tx.Version(key) == 0 {
			tx.Put(record.Write{Key: key, Postings: due(calendar.AddYears(c.now, yearsKept))})
		}
		return nil
	}))
}

// referralsRequestedBy returns the ids of the referrals that a response may be about, according to the requestIndex.
func (c *call) referralsRequestedBy(ctx context.Context, t *transition) (ids []string, err error) {
	const most = 16 // there are several only if a sender reuses a Bundle.id
	subject := requestIndex(c.target.party, t.source.party, t.respondsTo())
	err = c.current(ctx, subject, func(r record.Reader) error {
		for rec, err := range r.Scan(subject, record.ReferralRequests) {
			if err != nil || len(ids) == most {
				return err
			}
			ids = append(ids, strings.Clone(rec.Key.Rest))
		}
		return nil
	})
	if i := slices.Index(ids, strings.ToLower(t.id)); i > 0 { // prefer the one that the response names
		ids[0], ids[i] = ids[i], ids[0]
	}
	return ids, err
}

// identify assigns an unidentified record to t.claimant, provided that the update is acceptable. It returns errMoved if
// the record has an owner afterwards, so that the caller starts again and applies the update on that patient's shard.
func (s *server) identify(ctx context.Context, c *call, t *transition) error {
	switch {
	case t.claimant.Invalidated:
		return notFound("person")
	case len(t.claimant.states) >= maxStates:
		return tooMany(maxStates, "referrals and bookings of one person")
	case t.step.replaces && countOpen(t.claimant.states, t.kind, c.now) >= maxOpen:
		return tooManyOpen(t.kind)
	}
	subject := t.next.person()
	err := c.Store().Update(ctx, subject, func(tx *txn.Tx) error {
		old, err := loadState(tx, subject, t.next.ID)
		if err == nil {
			_, err = t.advance(old, c)
		}
		if err != nil {
			return err
		}
		old.Owner = string(t.number)
		stateTable.Put(tx, stateKey(subject, old.ID), old)
		followUpTask{Move: true}.schedule(tx, subject, "move", c.now)
		return nil
	})
	if err != nil {
		return err
	}
	return errMoved
}

// finishMove copies a record that has an owner to that patient's shard, unless this has been done.
func (s *server) finishMove(ctx context.Context, steps service.Store, id string) error {
	from := record.Subject(placeholderOf(id))
	var left state
	var content *fhir.Value
	err := steps.View(ctx, from, func(r record.Reader) (err error) {
		if left, err = loadState(r, from, id); err == nil && left.Owner != "" && !left.Moved {
			content, err = left.content(r)
		}
		return err
	})
	if err != nil || content == nil {
		return err
	}
	to := record.Subject(left.Owner)
	pointer, err := s.Pointers.NewID(s.env.Random, left.Receiver.Organisation, to)
	if err != nil {
		return err
	}
	for _, reference := range patientReferences(content) {
		if isUnidentifiedReference(reference) {
			*reference = *patientReference(fhir.Number(to))
		}
	}
	now := s.env.Now()
	err = steps.Update(ctx, to, txn.Repeatable(func(tx *txn.Tx) error { return s.adopt(tx, left, content, pointer, now) }))
	undo := errors.Is(err, errFormerIdentity)
	if err != nil && !undo {
		return err
	}
	return steps.Update(ctx, from, txn.Repeatable(func(tx *txn.Tx) error {
		current, err := loadState(tx, from, id)
		if err != nil || current.Moved || current.Owner != left.Owner {
			return err
		}
		if undo {
			current.Owner, current.Version = "", tx.Version(stateKey(from, id))+1
			tx.Put(current.write())
			return nil
		}
		current.Moved = true
		// Neither this write nor that of identify changes the version that clients see.
		stateTable.Put(tx, stateKey(from, id), current)
		return nil
	}))
}

// adopt stores a moving record under its owner, unless it is already there.
func (s *server) adopt(tx *txn.Tx, left state, content *fhir.Value, pointer string, now time.Time) error {
	next := left
	next.Number, next.Owner, next.Adopted = left.Owner, "", true
	there, err := loadState(tx, tx.Subject(), next.ID)
	if err != nil || there.Version != 0 {
		return err
	}
	switch decision, err := people.DecisionOf(tx, fhir.Number(tx.Subject())); {
	case err != nil:
		return err
	case decision.Kind == people.DecidedNewIdentity:
		return errFormerIdentity
	}
	tx.Put(record.Write{Key: stateKey(tx.Subject(), "")}) // a concurrent death must see the new record
	tx.BlindWrite(record.Write{Key: next.contentKey(), Version: 1, Body: content.JSON()})
	if next.current() {
		next.Pointer = pointer
		if err := s.Pointers.Add(tx, s.pointerTo(next), now); err != nil {
			return err
		}
	}
	tx.Put(next.write())
	return nil
}
