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

// exportRetention is the retention of an export's position and members, and of deletion records.
const exportRetention = 400 * 24 * time.Hour

// exportRecord records a completed export, for later exports with _since and for patients' access records.
type exportRecord struct {
	ID           string        `json:"id"`
	Application  string        `json:"application"`
	Organisation string        `json:"organisation,omitempty"`
	Audience     string        `json:"audience"`
	Anonymous    bool          `json:"anonymous,omitempty"`
	Moment       record.Moment `json:"moment"`
}

func exportRecordOf(j jobState, o order) exportRecord {
	return exportRecord{j.ID, j.Application, j.Organisation, o.Audience, o.Domain != "", o.Moment}
}

// exportKey returns the key of the export with the given time. Keys sort newest first.
func exportKey(at time.Time) record.Key {
	return record.Key{Subject: record.ControlPrefix + "bulk/extracts", Table: record.BulkNotes, Rest: fmt.Sprintf("%019d", math.MaxInt64-max(at.UnixMicro(), 0))}
}

func (e exportRecord) put(tx *txn.Tx) {
	// Expire a day before the members, so that a running export never finds only some of them.
	exportRecords.BlindPut(tx, exportKey(e.Moment.Time), 1, e, record.Due(e.Moment.Time.Add(exportRetention-keepTime)))
}

// extractAt returns the application's export with the given time, or nil.
func (s *server) extractAt(ctx context.Context, application string, at time.Time) (found *exportRecord, err error) {
	err = s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		e, _, err := exportRecords.Get(r, exportKey(at))
		if e.ID != "" && e.Application == application {
			found = &e
		}
		return err
	})
	return found, err
}

// An export's members are stored in blocks in scan order, each keyed by its end cursor. A block has all members since
// the end of the previous block. A repeated turn may choose other boundaries, but overlapping blocks agree. The first
// block that ends at or after a patient is therefore authoritative.
//
// Each member is a varint: twice the difference from the previous NHS number, plus one if any resource was exported.

// blockBytes is the target size of a block, about 5,000 patients.
const blockBytes = 16 << 10

func (e exportRecord) blockKey(end record.Cursor) record.Key {
	return record.Key{Subject: record.Subject(fmt.Sprint("bulk/members/", e.ID, "/", e.Moment.Time.UnixMilli())), Table: record.BulkMembers, Rest: fmt.Sprintf("%04d/%s", end.Slot, end.After)}
}

// memberWriter writes the blocks of members. The zero value stores nothing.
type memberWriter struct {
	of    exportRecord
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

// store writes the members up to end, if they fill a block or the turn is ending.
func (w *memberWriter) store(ctx context.Context, env *service.Env, end record.Cursor, last bool) error {
	if w.of.ID == "" || !last && len(w.block) < blockBytes {
		return nil
	}
	write := record.Write{Key: w.of.blockKey(end), Version: 1, Body: w.block, Postings: []record.Posting{record.Due(w.of.Moment.Time.Add(exportRetention))}}
	w.block, w.last = nil, 0
	return env.Store.Update(ctx, write.Key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		// Keep an existing block with the same end. Its predecessors are known to exist, and this one's may not.
		if tx.Version(write.Key) == 0 {
			tx.Put(write)
		}
		return nil
	}))
}

// memberReader looks up patients in scan order, caching one block.
type memberReader struct {
	of   exportRecord
	view people.ViewFunc
	end  string
	// given maps each member of the block to whether any resource was exported.
	given map[int64]bool
}

func (m *memberReader) has(ctx context.Context, n fhir.Number) (member, given bool, err error) {
	if key := m.of.blockKey(cursorAfter(n)); key.Rest > m.end {
		err = m.view(ctx, key.Subject, func(r record.Reader) error {
			for rec, err := range r.ScanFrom(key.Subject, key.Table, key.Rest) {
				m.end, m.given = rec.Key.Rest, map[int64]bool{}
				c := record.Decoder{Rest: rec.Body}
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
			return record.ErrMomentGone // a complete export's last block covers every number
		})
	}
	number, _ := strconv.ParseInt(string(n), 10, 64)
	given, member = m.given[number]
	return member, given, err
}

// maxExportsExamined limits the exports examined for one access record query.
const maxExportsExamined = 400

// ExportsOf implements service.PastExportsFunc.
func ExportsOf(ctx context.Context, env *service.Env, numbers []record.Subject, from, to time.Time) (found []service.PastExport, since time.Time, err error) {
	var all []exportRecord
	err = env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		for rec, err := range r.ScanFrom(exportKey(to).Subject, record.BulkNotes, exportKey(to).Rest) {
			var e exportRecord
			if err == nil {
				e, err = exportRecords.Value(rec)
			}
			if err != nil {
				return err
			}
			if e.Moment.Time.Before(from) {
				break
			}
			if len(all) == maxExportsExamined {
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
	found = make([]service.PastExport, len(all))
	err = service.Parallel(ctx, len(all), readConcurrency, func(ctx context.Context, i int) error {
		for _, number := range numbers {
			reader := memberReader{of: all[i], view: env.Store.Within(0)}
			if _, given, err := reader.has(ctx, fhir.Number(number)); err != nil {
				return err
			} else if given {
				found[i] = service.PastExport{Time: all[i].Moment.Time, Application: all[i].Application, Organisation: all[i].Organisation, Anonymous: all[i].Anonymous}
			}
		}
		return nil
	})
	return slices.DeleteFunc(found, func(e service.PastExport) bool { return e.Time.IsZero() }), since, err
}
