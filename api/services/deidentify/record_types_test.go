package deidentify

import (
	"bytes"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// A restore must neither revive an exemption from opt-outs nor grant a later one, and must keep every key.
func TestRestoreKeepsLaterKeysAndEndedExemptions(t *testing.T) {
	const domain = "study"
	change := func(s *recordtest.FakeShard, fn txn.Func) {
		tx := txn.Begin(s, KeysKey(domain).Subject)
		if err := fn(tx); err != nil {
			t.Fatal(err)
		}
		if m := tx.Pending(); !m.IsZero() {
			s.MustApply(t, *m)
		}
	}
	shard := func(keys int, forCare bool) *recordtest.FakeShard {
		s := recordtest.New()
		for i := range keys {
			change(s, func(tx *txn.Tx) error {
				return AddKey(tx, domain, bytes.Repeat([]byte{byte(i)}, KeyBytes), time.Unix(1, 0), i > 0)
			})
		}
		change(s, func(tx *txn.Tx) error {
			setDirectCare(tx, domain, forCare)
			return nil
		})
		return s
	}
	for _, c := range []struct{ before, after bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		restored, later := shard(1, c.before), shard(2, c.after)
		for _, key := range []record.Key{KeysKey(domain), directCareKey(domain)} {
			rec, _, _ := later.Get(key)
			rec.Key = key
			change(restored, func(tx *txn.Tx) error { return recordTypes()[0].Reapply(tx, rec) })
		}
		keys, _, err := domainKeys.Get(restored, KeysKey(domain))
		if err != nil {
			t.Fatal(err)
		}
		if _, forCare, _ := restored.Get(directCareKey(domain)); len(keys) != 2 || forCare != (c.before && c.after) {
			t.Errorf("%+v: %d keys, and direct care is %v", c, len(keys), forCare)
		}
	}
}
