package bulk

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// rememberTime is how long an extract's moment and members are kept, and that a resource was deleted.
const rememberTime = 400 * 24 * time.Hour

// extract is what is remembered of a completed extract: for the next one with _since, and for the access records of its people.
type extract struct {
	ID           string        `json:"id"`
	Application  string        `json:"application"`
	Organisation string        `json:"organisation,omitempty"`
	Audience     string        `json:"audience"`
	Anonymous    bool          `json:"anonymous,omitempty"`
	Moment       record.Moment `json:"moment"`
}

func extractOf(j jobState, o order) extract {
	return extract{j.ID, j.Application, j.Organisation, o.Audience, o.Domain != "", o.Moment}
}

// extractKey names the extract of a time. The newest is the first.
func extractKey(at time.Time) record.Key {
	return record.Key{Subject: record.ControlPrefix + "bulk/extracts", Table: record.BulkNotes, Rest: fmt.Sprintf("%019d", math.MaxInt64-max(at.UnixMicro(), 0))}
}

func (e extract) put(tx *txn.Tx) {
	// A day before its members go, so that no extract that runs finds some of them.
	extracts.BlindPut(tx, extractKey(e.Moment.Time), 1, e, record.Due(e.Moment.Time.Add(rememberTime-keepTime)))
}

// extractAt returns an application's extract of a time; nil if there is none.
func (s *server) extractAt(ctx context.Context, application string, at time.Time) (found *extract, err error) {
	err = s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		e, _, err := extracts.Get(r, extractKey(at))
		if e.ID != "" && e.Application == application {
			found = &e
		}
		return err
	})
	return found, err
}

// The members of an extract are stored in blocks, in the order of the walk, each under the cursor that it ends at. A block has all
// members between the end of the block before it and its own. A turn that is taken again may cut other blocks, which then overlap
// and agree. So the first block that ends at or behind a person answers for that person.
//
// A member is the difference to the number before it, doubled, and one more if the extract had a resource of the person.

// blockBytes is where a block ends: about 5,000 people.
const blockBytes = 16 << 10

func (e extract) blockKey(end record.Cursor) record.Key {
	return record.Key{Subject: record.Subject(fmt.Sprint("bulk/members/", e.ID, "/", e.Moment.Time.UnixMilli())), Table: record.BulkMembers, Rest: fmt.Sprintf("%04d/%s", end.Slot, end.After)}
}

// memberWriter stores them. The zero value stores nothing.
type memberWriter struct {
	of    extract
	block []byte
	last  int64
}

func (w *memberWriter) add(n fhir.Number, given bool) {
	number, _ := strconv.ParseInt(string(n), 10, 64) // it is ten digits
	member := 2 * (number - w.last)
	if given {
		member++
	}
	w.block, w.last = binary.AppendVarint(w.block, member), number
}

// store stores the members up to a cursor, if they fill a block or are the last of a turn.
func (w *memberWriter) store(ctx context.Context, env *service.Env, end record.Cursor, last bool) error {
	if w.of.ID == "" || !last && len(w.block) < blockBytes {
		return nil
	}
	write := record.Write{Key: w.of.blockKey(end), Version: 1, Body: w.block, Postings: []record.Posting{record.Due(w.of.Moment.Time.Add(rememberTime))}}
	w.block, w.last = nil, 0
	return env.Store.Update(ctx, write.Key.Subject, func(tx *txn.Tx) error {
		// Of two blocks with one end the first stays: the blocks before it are there, and those before the other may not be.
		if tx.Version(write.Key) == 0 {
			tx.Put(write)
		}
		return nil
	})
}

// memberReader answers for people in the order of the walk, a block at a time.
type memberReader struct {
	of   extract
	look people.ViewFunc
	end  string
	// given says of each member of the block whether the extract had a resource of it.
	given map[int64]bool
}

func (m *memberReader) has(ctx context.Context, n fhir.Number) (member, given bool, err error) {
	if key := m.of.blockKey(behind(n)); key.Rest > m.end {
		err = m.look(ctx, key.Subject, func(r record.Reader) error {
			for rec, err := range r.ScanFrom(key.Subject, key.Table, key.Rest) {
				m.end, m.given = rec.Key.Rest, map[int64]bool{}
				c := record.Cutter{Rest: rec.Body}
				for number := int64(0); len(c.Rest) > 0 && !c.Bad; {
					member := c.Varint()
					number += member >> 1
					m.given[number] = member&1 == 1
				}
				if c.Bad {
					return txn.ErrCorrupt
				}
				return err
			}
			return record.ErrMomentGone // the last block ends behind all people
		})
	}
	number, _ := strconv.ParseInt(string(n), 10, 64)
	given, member = m.given[number]
	return member, given, err
}

// maxExtractsTold bounds the extracts that one question of a person looks at.
const maxExtractsTold = 400

// ExtractsOf implements service.Extracts.
func ExtractsOf(ctx context.Context, env *service.Env, numbers []record.Subject, from, to time.Time) (found []service.Extracted, since time.Time, err error) {
	var all []extract
	err = env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		for rec, err := range r.ScanFrom(extractKey(to).Subject, record.BulkNotes, extractKey(to).Rest) {
			var e extract
			if err == nil {
				e, err = extracts.Value(rec)
			}
			if err != nil {
				return err
			}
			if e.Moment.Time.Before(from) {
				break
			}
			if len(all) == maxExtractsTold {
				since = e.Moment.Time.Truncate(time.Second).Add(time.Second)
				break
			}
			all = append(all, e)
		}
		return nil
	})
	if err != nil {
		return nil, since, err
	}
	found = make([]service.Extracted, len(all))
	err = service.Parallel(ctx, len(all), lookedAtOnce, func(ctx context.Context, i int) error {
		for _, number := range numbers {
			reader := memberReader{of: all[i], look: env.Store.Within(0)}
			if _, given, err := reader.has(ctx, fhir.Number(number)); err != nil {
				return err
			} else if given {
				found[i] = service.Extracted{Time: all[i].Moment.Time, Application: all[i].Application, Organisation: all[i].Organisation, Anonymous: all[i].Anonymous}
			}
		}
		return nil
	})
	return slices.DeleteFunc(found, func(e service.Extracted) bool { return e.Time.IsZero() }), since, err
}
