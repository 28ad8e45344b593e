package alias

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// fenceLifetime is the minimum lifetime of a fence. It equals that of request outcomes, and no proposal stays in flight
// that long.
const fenceLifetime = 24 * time.Hour

// maxFences limits the fences for one ID and patient.
const maxFences = 256

var (
	// errHeld means that the alias is younger than Hold, so its record may still be created.
	errHeld = errors.New("alias: the id is held")
	// errHasAlias means that another attempt has the alias.
	errHasAlias = errors.New("alias: the id has an alias")
	// errOtherShard means that the view of the patient does not cover the alias.
	errOtherShard = errors.New("alias: the id is in another shard")
	// errFenced means that this attempt has been fenced off.
	errFenced = errors.New("alias: the attempt was refused")
)

// TakenError means that the ID already has a record.
type TakenError struct {
	// Person is the subject of that record.
	Person record.Subject
}

// Error implements error without identifying the patient.
func (*TakenError) Error() string { return "alias: the ID is already in use" }

// ErrTooManyRefusals means that an ID was taken over too often within a day, which suggests a client that fails in a
// loop.
var ErrTooManyRefusals = errors.New("alias: too many takeovers of one ID")

// Exists reports whether a patient has the record of an ID. It must read through tx, so that the result becomes a
// precondition.
type Exists func(tx *txn.Tx, n Name, person record.Subject) (bool, error)

// fence fences off the attempt that holds an alias, so that it can never create its record. It returns a *TakenError
// if the record exists, and errHeld if the hold has not expired.
func fence(tx *txn.Tx, n Name, held Alias, exists Exists, now time.Time) error {
	if found, err := exists(tx, n, held.Person); err != nil || found {
		if err == nil {
			err = &TakenError{held.Person}
		}
		return err
	}
	if held.Until.After(now) {
		return errHeld
	}
	list, err := loadFences(tx, n, held.Person)
	if err != nil || list.has(held.Attempt) {
		return err
	}
	list, ok := list.with(held.Attempt, now)
	if !ok {
		return ErrTooManyRefusals
	}
	tx.Put(record.Write{Key: n.fenceKey(held.Person), Body: list})
	return nil
}

// requireVacant checks that the ID has no record and that our attempt has not been fenced off, and makes both preconditions.
func requireVacant(tx *txn.Tx, n Name, ours Alias, exists Exists) error {
	if found, err := exists(tx, n, ours.Person); err != nil {
		return err
	} else if found {
		return &TakenError{ours.Person}
	}
	list, err := loadFences(tx, n, ours.Person)
	switch {
	case err != nil:
		return err
	case list.has(ours.Attempt):
		return errFenced
	}
	return nil
}

// fences is the stored list of an ID's fenced attempts, each with a timestamp.
type fences []byte

const fenceBytes = len(Attempt{}) + 8

func loadFences(r record.Reader, n Name, person record.Subject) (fences, error) {
	rec, found, err := r.Get(n.fenceKey(person))
	if err != nil || !found {
		return nil, err
	}
	if len(rec.Body)%fenceBytes != 0 {
		return nil, ErrCorrupt
	}
	return rec.Body, nil
}

func (l fences) has(a Attempt) bool {
	for ; len(l) > 0; l = l[fenceBytes:] {
		if Attempt(l[:len(a)]) == a {
			return true
		}
	}
	return false
}

// with returns a copy that includes a and omits expired entries. It reports false if that is too long.
func (l fences) with(a Attempt, now time.Time) (fences, bool) {
	kept := make(fences, 0, len(l)+fenceBytes)
	oldest := uint64(max(now.Add(-fenceLifetime).UnixMicro(), 0))
	for ; len(l) > 0; l = l[fenceBytes:] {
		if binary.BigEndian.Uint64(l[len(a):]) >= oldest {
			kept = append(kept, l[:fenceBytes]...)
		}
	}
	kept = binary.BigEndian.AppendUint64(append(kept, a[:]...), uint64(max(now.UnixMicro(), 0)))
	return kept, len(kept) <= maxFences*fenceBytes
}
