package txn_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const subject record.Subject = "9000000009"

var counters = txn.Table[int]{ID: 200, KeepHistory: true}

func key(rest string) record.Key { return counters.Key(subject, rest) }

func newShard() *recordtest.FakeShard {
	return recordtest.New(
		record.Record{Key: key("a"), Version: 3, Body: []byte("1")},
		record.Record{Key: key("b"), Version: 7, Body: []byte("2")},
	)
}

func TestPreconditionsAndVersions(t *testing.T) {
	a, b, c := key("a"), key("b"), key("c")
	for name, test := range map[string]struct {
		fn            func(*txn.Tx)
		reads, writes string
	}{
		"get":                {func(tx *txn.Tx) { tx.Get(a); tx.Get(c); tx.Get(a) }, "a3c0", ""},
		"scan":               {func(tx *txn.Tx) { counters.All(tx, subject) }, "a3b7", ""},
		"history":            {func(tx *txn.Tx) { tx.History(b) }, "b7", ""},
		"untracked":          {func(tx *txn.Tx) { counters.All(tx.Untracked(), subject) }, "", ""},
		"put":                {func(tx *txn.Tx) { tx.Put(record.Write{Key: a}); counters.Put(tx, c, 5) }, "a3c0", "a4c1"},
		"put with a version": {func(tx *txn.Tx) { tx.Put(record.Write{Key: a, Version: 9}) }, "a3", "a9"},
		"delete":             {func(tx *txn.Tx) { tx.Delete(b) }, "b7", "b0"},
		"blind":              {func(tx *txn.Tx) { counters.BlindPut(tx, a, 1, 5); tx.BlindDelete(b) }, "", "a1b0"},
		"contradiction":      {func(tx *txn.Tx) { tx.Get(a); tx.Require(a, 0) }, "a3a0", ""},
		"partial scan": {func(tx *txn.Tx) {
			for range tx.ScanFrom(subject, counters.ID, "a") {
				break
			}
		}, "a3", ""},
	} {
		m, err := txn.Run(newShard(), subject, func(tx *txn.Tx) error { test.fn(tx); return nil })
		var reads, writes string
		for _, r := range m.Reads {
			reads += fmt.Sprint(r.Key.Rest, r.Version)
		}
		for _, w := range m.Writes {
			writes += fmt.Sprint(w.Key.Rest, w.Version)
		}
		if err != nil || reads != test.reads || writes != test.writes {
			t.Errorf("%s: reads %q, writes %q, %v; want %q, %q", name, reads, writes, err, test.reads, test.writes)
		}
	}
}

// TestSerialisable delays transactions at random. One that is applied must write what it would have written had it
// run just then, and one that is rejected must have read a record that changed.
func TestSerialisable(t *testing.T) {
	type proposal struct {
		fn       txn.Func
		mutation record.Mutation
	}
	random, shard := rand.New(rand.NewPCG(1, 2)), recordtest.New()
	var pending []proposal
	conflicts := 0
	for range 1000 {
		keys := random.Perm(60)[:1+random.IntN(40)]
		fn := func(tx *txn.Tx) error {
			sum := 1
			for _, k := range slices.Repeat(keys, 2) {
				n, _, err := counters.Get(tx, key(strconv.Itoa(k)))
				if err != nil {
					return err
				}
				sum += n
			}
			counters.Put(tx, key(strconv.Itoa(keys[0])), sum%1_000_003)
			return nil
		}
		m, err := txn.Run(shard, subject, fn)
		if err != nil || len(m.Reads) != len(keys) {
			t.Fatalf("%d preconditions for %d keys, %v", len(m.Reads), len(keys), err)
		}
		if pending = append(pending, proposal{fn, m}); len(pending) < 4 {
			continue
		}
		i := random.IntN(len(pending))
		serial, _ := txn.Run(shard, subject, pending[i].fn)
		applied := shard.Apply(pending[i].mutation) == nil
		if applied != reflect.DeepEqual(serial, pending[i].mutation) {
			t.Fatalf("applied is %v for %+v; a serial run gives %+v", applied, pending[i].mutation, serial)
		}
		if !applied {
			conflicts++
		}
		pending = slices.Delete(pending, i, i+1)
	}
	if conflicts < 100 || conflicts > 900 {
		t.Errorf("%d conflicts: the test does not cover both outcomes", conflicts)
	}
}

var errInjected = errors.New("injected")

type unreadable struct{ record.Reader }

func (unreadable) Get(record.Key) (record.Record, bool, error) {
	return record.Record{}, false, errInjected
}

func TestAnyFailureDiscardsTheWrites(t *testing.T) {
	failing := txn.Table[int]{Encode: func(int, *record.Write) error { return errInjected }}
	for name, fn := range map[string]txn.Func{
		"function":                      func(tx *txn.Tx) error { tx.BlindDelete(key("a")); return errInjected },
		"read":                          func(tx *txn.Tx) error { counters.Put(tx, key("a"), 1); return nil },
		"encoding":                      func(tx *txn.Tx) error { failing.BlindPut(tx, key("a"), 1, 1); return nil },
		"failed read taken for absence": func(tx *txn.Tx) error { tx.Version(key("a")); return errors.New("not found") },
	} {
		if m, err := txn.Run(unreadable{}, subject, fn); !errors.Is(err, errInjected) || !m.IsZero() {
			t.Errorf("%s: %+v, %v", name, m, err)
		}
	}
}

func TestCodec(t *testing.T) {
	names := txn.Table[string]{
		ID: counters.ID, KeepHistory: true,
		Encode: func(name string, w *record.Write) error {
			w.Body, w.Postings = fmt.Append(nil, name, w.Version), []record.Posting{{Field: 1}}
			return nil
		},
		Decode: func(rec record.Record) (string, error) { return string(rec.Body), nil },
	}
	shard := newShard()
	m, err := txn.Run(shard, subject, func(tx *txn.Tx) error {
		names.Put(tx, key("a"), "Smith", record.Posting{Field: 2})
		return nil
	})
	if err != nil || !m.Writes[0].KeepHistory || len(m.Writes[0].Postings) != 2 {
		t.Fatalf("%+v, %v", m, err)
	}
	shard.MustApply(t, m)
	if name, version, err := names.Get(shard, key("a")); name != "Smith4" || version != 4 || err != nil {
		t.Errorf("got %q at version %d, %v", name, version, err)
	}
	if _, err := counters.All(shard, subject); !errors.Is(err, txn.ErrCorrupt) || strings.Contains(err.Error(), "S") {
		t.Errorf("got %v, want ErrCorrupt without any of the record's content", err)
	}
}
