package alias

import (
	"encoding/binary"
	"errors"
	"time"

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
func Locate(r record.Reader, n Name) (Alias, bool, error) {
	a, version, err := load(r, n)
	return a, version != 0, err
}

// load is Locate with the alias's version, 0 when there is none.
func load(r record.Reader, n Name) (a Alias, version uint64, err error) {
	rec, found, err := r.Get(n.key())
	if err != nil || !found {
		return Alias{}, 0, err
	}
	if len(rec.Body) <= head {
		return Alias{}, 0, ErrCorrupt
	}
	rest := rec.Body[copy(a.Attempt[:], rec.Body):]
	a.Until = time.UnixMicro(int64(binary.BigEndian.Uint64(rest))).UTC()
	a.Person = record.Subject(rest[8:])
	return a, rec.Version, nil
}

// take makes the id's alias ours where there is none, or where it still names the
// attempt that was refused. held is the alias that is in the way; nil when it is ours.
func take(r record.Reader, n Name, ours Alias, refused Attempt) (m record.Mutation, held *Alias, err error) {
	old, version, err := load(r, n)
	switch {
	case err != nil:
		return m, nil, err
	case version != 0 && old.Attempt == ours.Attempt:
		return m, nil, nil
	case version != 0 && old.Attempt != refused:
		return m, &old, nil
	}
	return record.Mutation{
		Subject: n.Subject(),
		Reads:   []record.Read{{Key: n.key(), Version: version}},
		Writes:  []record.Write{ours.write(n)},
	}, nil, nil
}

// Remove adds to a mutation, which deletes the record that an attempt made, that its
// alias goes with it. It is for a Name that is AtHome with the person.
func Remove(r record.Reader, m *record.Mutation, n Name, gone Attempt) error {
	old, version, err := load(r, n)
	if err == nil && version != 0 && old.Attempt == gone {
		m.Reads = append(m.Reads, record.Read{Key: n.key(), Version: version})
		m.Writes = append(m.Writes, record.Write{Key: n.key()})
	}
	return err
}
