package preferences

import (
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestIndirectChangesOfAnOptOut(t *testing.T) {
	const patient, written = "9990000018", 100
	consent := func(optedOut bool) record.Record {
		return record.Record{Key: consentKey(patient), Version: 1, Time: written, Attributes: attributes(optedOut, "id")}
	}
	share := func(at int64) txn.Func {
		return func(tx *txn.Tx) error {
			return endOptOut(tx, Update{form: form{resource: fhir.Object()}}, at, time.Time{})
		}
	}
	restore := func(optedOut bool) txn.Func {
		return func(tx *txn.Tx) error { return reapplyOptOut(tx, consent(optedOut)) }
	}
	for name, c := range map[string]struct {
		fn            txn.Func
		before, after bool
	}{
		"sharing ends an older opt-out":   {share(written + 1), true, false},
		"sharing keeps a newer opt-out":   {share(written - 1), true, true},
		"already sharing":                 {share(written + 1), false, false},
		"a restore reapplies an opt-out":  {restore(true), false, true},
		"a restore never ends an opt-out": {restore(false), true, true},
		"the backup has the opt-out":      {restore(true), true, true},
	} {
		m, err := txn.Run(recordtest.New(consent(c.before)), patient, c.fn)
		if err != nil || m.IsZero() != (c.before == c.after) {
			t.Fatalf("%s: %d writes, error %v", name, len(m.Writes), err)
		}
		if !m.IsZero() && string(m.Writes[0].Attributes) != string(attributes(c.after, "id")) {
			t.Errorf("%s: wrote %q", name, m.Writes[0].Attributes)
		}
	}
}
