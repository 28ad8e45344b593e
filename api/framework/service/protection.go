package service

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"vertebra/storage/record"
)

// Protection decides what a restore to an earlier moment makes again of a later change of a record: what protects a person, or
// shuts a caller out. It never grants anything. later has version 0 where the record was deleted. Asked again it changes nothing.
type Protection func(restored record.Reader, later record.Record) (record.Mutation, error)

// Narrowed is the Protection of a register's record, which is JSON. One that was deleted is deleted again, and one that was made
// later is not made. Of one that was changed, narrow returns what is left; false for nothing.
func Narrowed[T any](narrow func(was, later T) (T, bool)) Protection {
	return func(restored record.Reader, later record.Record) (m record.Mutation, err error) {
		old, found, err := restored.Get(later.Key)
		if err != nil || !found {
			return m, err
		}
		m = record.Mutation{Subject: old.Key.Subject, Writes: []record.Write{{Key: old.Key}}}
		if later.Version == 0 {
			return m, nil
		}
		var was, now T
		if err := json.Unmarshal(old.Body, &was); err != nil {
			return m, err
		}
		if err := json.Unmarshal(later.Body, &now); err != nil {
			return m, err
		}
		before, err := json.Marshal(was)
		left, stays := narrow(was, now)
		if err != nil || !stays {
			return m, err
		}
		body, err := json.Marshal(left)
		if err != nil || bytes.Equal(body, before) {
			return record.Mutation{}, err
		}
		m.Writes[0] = record.Write{Key: old.Key, Version: old.Version + 1, KeepHistory: true, Body: body}
		return m, nil
	}
}

// InBoth returns the elements of one list that another has too.
func InBoth[S ~[]E, E any](some, others S) S {
	return slices.DeleteFunc(slices.Clone(some), func(e E) bool {
		return !slices.ContainsFunc(others, func(other E) bool { return reflect.DeepEqual(e, other) })
	})
}
