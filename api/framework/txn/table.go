package txn

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"

	"vertebra/storage/record"
)

// ErrCorrupt is returned for a stored record that cannot be decoded. The server reports it as data loss.
var ErrCorrupt = errors.New("txn: corrupt record")

// Table stores values of type T, by default as JSON. Its read methods take any record.Reader, and are tracked when
// that is a *Tx. An error in a write method fails the transaction.
type Table[T any] struct {
	ID record.Table
	// KeepHistory keeps replaced versions readable.
	KeepHistory bool
	// If set, Encode fills in the body of a write, and any attributes, search document and postings. The key and the
	// new version are already set.
	Encode func(value T, w *record.Write) error
	// If set, Decode reverses Encode. It can also copy the record's key or version into the value.
	Decode func(record.Record) (T, error)
}

// Key returns the key of one of a subject's records.
func (t Table[T]) Key(subject record.Subject, rest string) record.Key {
	return record.Key{Subject: subject, Table: t.ID, Rest: rest}
}

// Get returns a value and its version. For an absent record it returns the zero value and version 0.
func (t Table[T]) Get(r record.Reader, key record.Key) (value T, version uint64, err error) {
	rec, found, err := r.Get(key)
	if err != nil || !found {
		return value, 0, err
	}
	value, err = t.Value(rec)
	return value, rec.Version, err
}

// All returns a subject's values in key order.
func (t Table[T]) All(r record.Reader, subject record.Subject) ([]T, error) {
	var values []T
	for rec, err := range r.Scan(subject, t.ID) {
		if err != nil {
			return nil, err
		}
		value, err := t.Value(rec)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// Value decodes a record of the table.
func (t Table[T]) Value(rec record.Record) (T, error) {
	if t.Decode != nil {
		return t.Decode(rec)
	}
	return DecodeJSON[T](rec)
}

// Put stores a value, provided that the record has not changed since the snapshot, and returns the new version.
func (t Table[T]) Put(tx *Tx, key record.Key, value T, postings ...record.Posting) uint64 {
	version := tx.versionAfter(key, t.KeepHistory)
	t.BlindPut(tx, key, version, value, postings...)
	return version
}

// BlindPut stores a value with the given version, which must not be 0, without a read or a precondition.
func (t Table[T]) BlindPut(tx *Tx, key record.Key, version uint64, value T, postings ...record.Posting) {
	tx.BlindWrite(record.Write{Key: key, Version: version, KeepHistory: t.KeepHistory})
	w := &tx.mutation.Writes[len(tx.mutation.Writes)-1]
	var err error
	if t.Encode != nil {
		err = t.Encode(value, w)
	} else {
		w.Body, err = json.Marshal(&value)
	}
	w.Postings = append(w.Postings, postings...)
	tx.fail(err)
}

// verbatim has the options of json.Marshal, except that it escapes only what JSON requires.
var verbatim = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))

// MarshalVerbatim is like json.Marshal, but a compact json.RawMessage keeps its exact bytes.
func MarshalVerbatim(value any) ([]byte, error) { return jsonv2.Marshal(value, verbatim) }

// EncodeVerbatim sets the body of a write with [MarshalVerbatim].
func EncodeVerbatim[T any](value T, w *record.Write) (err error) {
	w.Body, err = MarshalVerbatim(value)
	return err
}

// DecodeJSON decodes the body of a record. It does not wrap the decoder's error, which may quote personal data.
func DecodeJSON[T any](rec record.Record) (value T, err error) {
	if json.Unmarshal(rec.Body, &value) != nil {
		err = fmt.Errorf("%w: %d bytes in table %d", ErrCorrupt, len(rec.Body), rec.Key.Table)
	}
	return value, err
}
