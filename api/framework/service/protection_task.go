package service

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// NoteWork is the work that a note in table record.Protections asks for. It may be repeated.
type NoteWork func(context.Context, Store) error

// Work reads a note, and returns its work:
//
//   - For a protection, it registers the current version of the record, and shares that with the patient's other numbers.
//   - For a merge, it shares the protections under each of the patient's numbers with the others.
//   - For the handover of a shard that was restored on its own, it applies a shared protection in the other shards.
func (p ProtectedTables) Work(r record.Reader, key record.Key) (NoteWork, error) {
	note, _, err := r.Get(key)
	if err != nil {
		return nil, err
	}
	if len(note.Body) == 0 {
		return nil, txn.ErrCorrupt
	}
	noted := record.Key{Subject: key.Subject, Table: record.Table(note.Body[0]), Rest: string(note.Body[1:])}
	change := record.Record{Key: noted, Index: note.Index, Time: note.Time}
	switch noted.Table {
	case record.Protections:
		return p.handover(noted.Rest)
	case people.MergeListTable:
		return func(ctx context.Context, store Store) error {
			return p.registerShared(ctx, store, change, slices.Sorted(maps.Keys(p)))
		}, nil
	}

	// The current version includes the noted change, unless a later one has undone it.
	later, found, err := r.Get(noted)
	if err != nil {
		return nil, err
	}
	if !found {
		later = change
	}
	later.Key = noted
	erased, err := isErasedRecord(r, later)
	if err != nil {
		return nil, err
	}
	if erased || !p[noted.Table].canReapply(later) {
		return func(context.Context, Store) error { return nil }, nil
	}
	own, err := p.protectionOf(later)
	return func(ctx context.Context, store Store) error {
		if err := register(ctx, store, own); err != nil {
			return err
		}
		return p.registerShared(ctx, store, change, []record.Table{noted.Table})
	}, err
}

// isErasedRecord reports whether a version is the deletion of an erased person's record. A restore repeats the erasure
// itself, and an archive must not learn which records the person had.
func isErasedRecord(r record.Reader, later record.Record) (bool, error) {
	n, isPatient := fhir.ParseNumber(string(later.Key.Subject))
	if later.Version != 0 || !isPatient {
		return false, nil
	}
	return people.IsErased(r, n)
}

// protectionOf returns the part of a record that its Protection reads.
func (p ProtectedTables) protectionOf(rec record.Record) (_ record.Protection, err error) {
	if reduce := p[rec.Key.Table].ReapplyReads; reduce != nil && rec.Version != 0 {
		rec, err = reduce(rec)
	}
	return record.NewProtection(rec), err
}

// register appends a protection to the register. A repeat appends it again, which a restore ignores.
func register(ctx context.Context, store Store, protection record.Protection) error {
	entry, err := json.Marshal(protection)
	if err != nil {
		return err
	}
	return store.Update(ctx, record.ProtectionRegister, txn.Repeatable(func(tx *txn.Tx) error {
		tx.Append(record.Key{Subject: record.ProtectionRegister, Table: record.Protections}, entry)
		return nil
	}))
}

// registerShared registers the protections in some tables under each number of a patient for the other numbers. They take
// their place in the log from change, so a restore applies them if it lacks that. It reads after the change has
// committed, so of a merge and a protection that commit at the same time, at least one sees the other.
func (p ProtectedTables) registerShared(
	ctx context.Context, store Store, change record.Record, tables []record.Table,
) error {
	tables = slices.DeleteFunc(tables, func(t record.Table) bool { return p[t].Sharing == nil })
	if len(tables) == 0 {
		return nil
	}
	var numbers []string
	var found []record.Protection
	visit := func(r record.Reader, of people.Holder) error {
		some, err := p.shareable(r, of.Number, tables)
		numbers = append(numbers, string(of.Number))
		found = append(found, some...)
		return err
	}
	err := people.ViewFunc(store.View).Each(ctx, fhir.Number(change.Key.Subject), visit)
	if err != nil && !errors.Is(err, people.ErrCircle) { // no retry resolves a cycle
		return err
	}
	if len(numbers) < 2 {
		return nil
	}
	for _, shared := range found {
		shared.SharedWith = slices.DeleteFunc(slices.Clone(numbers), func(n string) bool { return n == shared.Subject })
		shared.Subject, shared.Index = string(change.Key.Subject), change.Index
		shared.Time = time.UnixMicro(change.Time).UTC()
		if err := register(ctx, store, shared); err != nil {
			return err
		}
	}
	return nil
}

// shareable returns the protections in some tables under one number. The tombstone of an erasure protects no patient.
func (p ProtectedTables) shareable(r record.Reader, n fhir.Number, tables []record.Table) ([]record.Protection, error) {
	erased, err := people.IsErased(r, n)
	if err != nil {
		return nil, err
	}
	if erased {
		return nil, nil
	}
	var all []record.Protection
	for _, table := range tables {
		key := record.Key{Subject: record.Subject(n), Table: table}
		rec, found, err := r.Get(key)
		if err != nil {
			return nil, err
		}
		if !found {
			continue
		}
		rec.Key = key
		protects, err := p[table].Sharing.Protects(rec)
		if err != nil {
			return nil, err
		}
		if !protects {
			continue
		}
		protection, err := p.protectionOf(rec)
		if err != nil {
			return nil, err
		}
		all = append(all, protection)
	}
	return all, nil
}

// handover returns the work of a note from record.Protection.HandoverNote.
func (p ProtectedTables) handover(encoded string) (NoteWork, error) {
	var shared record.Protection
	if err := json.Unmarshal([]byte(encoded), &shared); err != nil {
		return nil, txn.ErrCorrupt
	}
	sharing := p[shared.Table].Sharing
	if sharing == nil {
		return nil, txn.ErrCorrupt
	}
	return func(ctx context.Context, store Store) error {
		for _, target := range shared.Targets() {
			share := func(tx *txn.Tx) error { return sharing.Share(tx, target) }
			if err := store.Update(ctx, target.Key.Subject, share); err != nil {
				return err
			}
		}
		return nil
	}, nil
}
