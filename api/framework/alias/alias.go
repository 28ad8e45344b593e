package alias

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Hold is how long an alias without its record keeps others from taking it over. It
// is longer than making a record takes, and only about waste: that no two records of
// one id are made does not depend on it.
const Hold = 3 * time.Second

// ErrCorrupt is returned for a stored alias or refusal that this package did not
// write.
var ErrCorrupt = errors.New("alias: corrupt record")

// Name is one id of one kind of record.
type Name struct {
	// Kind tells the ids of one service from those of others: a short word without slash.
	Kind string
	// ID is the id, in the one spelling that counts. Kind and ID together are shorter than
	// record.MaxRestBytes: the service bounds its ids.
	ID string
}

// Subject is in whose shard the alias is. Its slot is the id's own.
func (n Name) Subject() record.Subject { return record.Subject(n.Kind + "/" + n.ID) }

// AtHome reports whether the alias is in the slot of the person, and so always in
// the same shard: one mutation then covers both.
func (n Name) AtHome(person record.Subject) bool { return n.Subject().Slot() == person.Slot() }

func (n Name) key() record.Key { return record.Key{Subject: n.Subject(), Table: record.Aliases} }

func (n Name) refusalKey(person record.Subject) record.Key {
	return record.Key{Subject: person, Table: record.AliasRefusals, Rest: string(n.Subject())}
}

// Attempt tells one try at making a record from all others: random.
type Attempt [16]byte

// Version is the first version of what an attempt makes, never 0. It is random so
// that a condition on a record that was deleted and made again does not hold for the
// new one: two records that both began at version 1 could not be told apart.
func (a Attempt) Version() uint64 { return binary.BigEndian.Uint64(a[:])>>16 + 1 }

// Alias says whom the record of an id is about. It is a record in the shard of the
// id's own slot: the only place where the id leads to the person.
//
// Its invariant: the record of an id can only be one that the alias's attempt made
// about the alias's person. It is kept by making the alias first, and by handing it
// to another attempt only behind a refusal of the one that it names.
type Alias struct {
	Attempt Attempt
	// Until is when others may take the alias over while there is no record.
	Until  time.Time
	Person record.Subject
}

// head is the length of a stored alias before the person.
const head = len(Attempt{}) + 8

func (a Alias) write(n Name) record.Write {
	b := append(make([]byte, 0, head+len(a.Person)), a.Attempt[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(a.Until.UnixMicro()))
	return record.Write{Key: n.key(), Version: a.Attempt.Version(), Body: append(b, a.Person...)}
}

// Locate returns the alias of an id, false when there is none. r is a view of the
// shard of Name.Subject. That the record is there is only known once it is read.
//
// Two views that are taken one after the other make one read: between them the
// record may be deleted, and another made under the id, but then there was a moment
// in between without any.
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

// take makes the id's alias ours where there is none, or where it still names the
// attempt that was refused. held is the alias that is in the way; nil when it is ours.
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

// Remove adds to a mutation, which deletes the record that an attempt made, that its
// alias goes with it. It is for a Name that is AtHome with the person.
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
