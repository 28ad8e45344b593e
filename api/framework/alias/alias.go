package alias

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Hold is how long an alias without a record is protected from takeover. It only avoids wasted work: uniqueness does
// not depend on it.
const Hold = 3 * time.Second

// ErrCorrupt is returned for a stored alias or fence that cannot be decoded.
var ErrCorrupt = errors.New("alias: corrupt record")

// Name is the ID of a record, qualified by its kind.
type Name struct {
	// Kind separates the IDs of different services. It is a short word without a slash.
	Kind string
	// ID is in canonical form. The service must keep Kind and ID together shorter than record.MaxRestBytes.
	ID string
}

// Subject returns the subject under which the alias is stored.
func (n Name) Subject() record.Subject { return record.Subject(n.Kind + "/" + n.ID) }

// InSlotOf reports whether the alias is in the patient's slot, so that one transaction can always cover both.
func (n Name) InSlotOf(person record.Subject) bool { return n.Subject().Slot() == person.Slot() }

func (n Name) key() record.Key { return record.Key{Subject: n.Subject(), Table: record.Aliases} }

// HintKeys returns the keys that placing or following the ID reads, for a prefetch.Hint.
func (n Name) HintKeys() []record.Key { return []record.Key{n.key(), n.fenceKey("")} }

func (n Name) fenceKey(person record.Subject) record.Key {
	return record.Key{Subject: person, Table: record.AliasFences, Rest: string(n.Subject())}
}

// Attempt is the random identifier of one attempt to create a record.
type Attempt [16]byte

// Version returns the first version of the attempt's record, which is never 0. It is random so that a precondition on a
// deleted record does not hold for a new record with the same ID.
func (a Attempt) Version() uint64 { return binary.BigEndian.Uint64(a[:])>>16 + 1 }

// Alias points from an ID to the patient who has its record.
//
// Only the attempt that the alias names can create the record. To maintain that invariant, the alias is written first,
// and passes to another attempt only after the previous one has been fenced off.
type Alias struct {
	Attempt Attempt
	// Until is the time after which another attempt may take over the alias, if there is no record.
	Until  time.Time
	Person record.Subject
}

// head is the size of the fixed part of a stored alias.
const head = len(Attempt{}) + 8

func (a Alias) write(n Name) record.Write {
	b := append(make([]byte, 0, head+len(a.Person)), a.Attempt[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(a.Until.UnixMicro()))
	return record.Write{Key: n.key(), Version: a.Attempt.Version(), Body: append(b, a.Person...)}
}

// Locate returns the alias of an ID, if it has one. r must be a view of the shard of n.Subject. The record itself may
// be absent.
//
// Reading the alias and then the record is linearizable: if the record was replaced in between, there was a moment at
// which the ID had none.
func Locate(r record.Reader, n Name) (a Alias, found bool, err error) {
	rec, found, err := r.Get(n.key())
	if err != nil || !found {
		return Alias{}, false, err
	}
	if len(rec.Body) <= head {
		return Alias{}, false, ErrCorrupt
	}
	rest := rec.Body[copy(a.Attempt[:], rec.Body):]
	a.Until = time.UnixMicro(int64(binary.BigEndian.Uint64(rest))).UTC()
	a.Person = record.Subject(rest[8:])
	return a, true, nil
}

// PersonOf returns the subject to which a stored alias leads, or "" if it is corrupt.
func PersonOf(rec record.Record) record.Subject {
	return record.Subject(rec.Body[min(head, len(rec.Body)):])
}

// take claims the alias if it is absent or still names the fenced attempt. If another attempt holds it, take returns
// that alias.
func take(tx *txn.Tx, n Name, ours Alias, refused Attempt) (held *Alias, err error) {
	old, found, err := Locate(tx, n)
	switch {
	case err != nil:
		return nil, err
	case found && old.Attempt == ours.Attempt:
		return nil, nil
	case found && old.Attempt != refused:
		return &old, nil
	}
	tx.Put(ours.write(n))
	return nil, nil
}

// Remove deletes the alias if it names the given attempt. To delete a record and its alias in one transaction, n must
// be [Name.InSlotOf] with the patient.
func Remove(tx *txn.Tx, n Name, gone Attempt) error {
	old, found, err := Locate(tx, n)
	if found && old.Attempt == gone {
		tx.Delete(n.key())
	}
	return err
}

// Redirect points an existing alias to another subject, where the caller has already stored the record. The
// transaction must be in the alias's shard and must also retire the record at the old subject. The new alias needs a
// new attempt: a placement that has fenced off the old attempt could otherwise take the alias over.
func Redirect(tx *txn.Tx, n Name, to Alias) { tx.Put(to.write(n)) }
