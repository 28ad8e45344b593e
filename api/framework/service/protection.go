package service

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Protection implements one rule: what a later change took from a caller's view stays out of it after a restore, under
// every NHS number that the patient had. It reapplies the part of a change that protects a patient or revokes a
// caller's access. It must be idempotent and never grant anything. tx is on the restored data, and later is the newest
// version of the record, with version 0 if it was deleted; see RecordType.ReapplyDeletions.
type Protection func(tx *txn.Tx, later record.Record) error

// Sharing describes a protection that is stored under one NHS number, with an empty Rest, and covers all numbers of its
// patient. A restore undoes later merges, because a merge grants access and may name a patient that the restored data
// lacks. Each number that this separates receives the protections of the others.
type Sharing struct {
	// Protects reports whether a record has anything to share.
	Protects func(record.Record) (bool, error)
	// Apply receives the record of another number, with the transaction's subject in its key. It may run in a cluster that
	// serves clients, so it must track its reads.
	Apply Protection
}

// Share is the Protection that calls Apply if the transaction's number needs it. A merged number has the protections of
// its survivor, and one that is invalid for good accepts no records.
func (s *Sharing) Share(tx *txn.Tx, later record.Record) error {
	n := fhir.Number(tx.Subject())
	holder, err := people.HolderOf(tx, n)
	if err != nil {
		return err
	}
	decision, err := people.DecisionOf(tx, n)
	if err != nil {
		return err
	}
	if holder.Into != "" || decision.IsFinal() {
		return nil
	}
	return s.Apply(tx, later)
}

// NarrowAccess returns the Protection for a JSON record that grants access. A record that was deleted later is deleted
// again, and one that was created later stays absent. For one that was changed, narrow returns the access that
// remains, or false to delete the record.
func NarrowAccess[T any](narrow func(restored, later T) (T, bool)) Protection {
	table := txn.Table[T]{KeepHistory: true}
	return func(tx *txn.Tx, later record.Record) error {
		rec, found, err := tx.Untracked().Get(later.Key)
		if err != nil || !found {
			return err
		}
		if later.Version == 0 {
			tx.BlindDelete(rec.Key)
			return nil
		}
		restored, err := table.Value(rec)
		if err != nil {
			return err
		}
		newest, err := table.Value(later)
		if err != nil {
			return err
		}
		before, err := json.Marshal(restored) // narrow may modify its argument
		if err != nil {
			return err
		}
		remaining, keep := narrow(restored, newest)
		if !keep {
			tx.BlindDelete(rec.Key)
			return nil
		}
		after, err := json.Marshal(remaining)
		if err == nil && !bytes.Equal(after, before) {
			table.BlindPut(tx, rec.Key, rec.Version+1, remaining)
		}
		return err
	}
}

// Intersect returns the elements of some that are also in others.
func Intersect[S ~[]E, E any](some, others S) S {
	return slices.DeleteFunc(slices.Clone(some), func(e E) bool {
		return !slices.ContainsFunc(others, func(other E) bool { return reflect.DeepEqual(e, other) })
	})
}

// Absence is a record that a restored shard has and a later one lacks.
type Absence struct {
	Record          record.Record
	Restored, Later record.Reader
	// InSuccessor is set if Later belongs to a cluster that was itself restored, and so may never have had the record.
	InSuccessor bool
}
