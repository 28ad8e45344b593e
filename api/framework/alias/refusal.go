package alias

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// refusalKept is how long a refusal is kept at least: no proposal is under way that
// long. It is as long as outcomes of requests are kept.
const refusalKept = 24 * time.Hour

// maxRefusals bounds the refusals of one id and person.
const maxRefusals = 256

var (
	// errHeld: the alias is younger than Hold, its record may still come.
	errHeld = errors.New("alias: the id is held")
	// errElsewhere: the id's alias is another attempt's.
	errElsewhere = errors.New("alias: the id has an alias")
	// errApart: the view of the person does not cover the alias.
	errApart = errors.New("alias: the id is in another shard")
	// errRefused: this attempt was refused.
	errRefused = errors.New("alias: the attempt was refused")
)

// TakenError ends a placement whose id has its record already. A wrapped one is
// found with errors.As.
type TakenError struct {
	// Person is whom that record is about.
	Person record.Subject
}

// Error implements error; it does not say whom the record is about.
func (*TakenError) Error() string { return "alias: the id has its record" }

// ErrTooManyRefusals is returned when an id was taken over more often within a day
// than is kept: something tries and fails without end.
var ErrTooManyRefusals = errors.New("alias: too many refusals of one id")

// Exists reports whether a person has the record of an id. It is run inside of rules
// on a view of the person's shard, and adds to m.Reads the key of the record with its
// version, 0 where there is none, so that the decision depends on it.
type Exists func(tx *txn.Tx, n Name, person record.Subject) (bool, error)

// refuse makes sure that the attempt of an alias will never make its record: making
// one is conditional on there being no refusal. It returns a TakenError when the
// record is there and errHeld while it may still come.
func refuse(tx *txn.Tx, n Name, held Alias, exists Exists, now time.Time) error {
	if found, err := exists(tx, n, held.Person); err != nil || found {
		if err == nil {
			err = &TakenError{held.Person}
		}
		return err
	}
	if held.Until.After(now) {
		return errHeld
	}
	list, err := loadRefusals(tx, n, held.Person)
	if err != nil || list.has(held.Attempt) {
		return err
	}
	list, ok := list.with(held.Attempt, now)
	if !ok {
		return ErrTooManyRefusals
	}
	tx.Put(record.Write{Key: n.refusalKey(held.Person), Body: list})
	return nil
}

// vacant makes a mutation that makes the record conditional on the id being free,
// and on its attempt having been refused by nobody.
func vacant(tx *txn.Tx, n Name, ours Alias, exists Exists) error {
	if found, err := exists(tx, n, ours.Person); err != nil {
		return err
	} else if found {
		return &TakenError{ours.Person}
	}
	list, err := loadRefusals(tx, n, ours.Person)
	switch {
	case err != nil:
		return err
	case list.has(ours.Attempt):
		return errRefused
	}
	return nil
}

// refusals are the refused attempts of an id, each with its time, as they are stored.
type refusals []byte

const refusalBytes = len(Attempt{}) + 8

func loadRefusals(r record.Reader, n Name, person record.Subject) (refusals, error) {
	rec, found, err := r.Get(n.refusalKey(person))
	if err != nil || !found {
		return nil, err
	}
	if len(rec.Body)%refusalBytes != 0 {
		return nil, ErrCorrupt
	}
	return rec.Body, nil
}

func (l refusals) has(a Attempt) bool {
	for ; len(l) > 0; l = l[refusalBytes:] {
		if Attempt(l[:len(a)]) == a {
			return true
		}
	}
	return false
}

// with returns a copy with one more, without those that are older than refusalKept.
func (l refusals) with(a Attempt, now time.Time) (refusals, bool) {
	kept := make(refusals, 0, len(l)+refusalBytes)
	oldest := uint64(max(now.Add(-refusalKept).UnixMicro(), 0))
	for ; len(l) > 0; l = l[refusalBytes:] {
		if binary.BigEndian.Uint64(l[len(a):]) >= oldest {
			kept = append(kept, l[:refusalBytes]...)
		}
	}
	kept = binary.BigEndian.AppendUint64(append(kept, a[:]...), uint64(max(now.UnixMicro(), 0)))
	return kept, len(kept) <= maxRefusals*refusalBytes
}
