package txn_test

import (
	"math"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// inEra is a reader of a shard in some era.
type inEra struct {
	record.Reader
	era uint64
}

func (r inEra) Era() uint64 { return r.era }

// versionAfter returns the version that a Put gives a record of one era in another.
func versionAfter(t *testing.T, table txn.Table[int], version, written, era uint64, now time.Time) uint64 {
	shard := recordtest.New()
	shard.Records[key("a")] = record.Record{
		Key: key("a"), Version: version, Index: written<<record.EraBits + 5, Body: []byte("1"),
	}
	m, err := txn.Run(inEra{shard, era}, subject, func(tx *txn.Tx) error {
		tx.SetJumpTime(now)
		table.Put(tx, key("a"), 2)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return m.Writes[0].Version
}

func TestOnlyTheFirstVersionAfterALossJumps(t *testing.T) {
	const lost = record.FirstEraAfterLoss
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		table                 txn.Table[int]
		version, written, era uint64
		now                   time.Time
		jumps                 bool
	}{
		"no restore":                {counters, 3, 0, 0, now, false},
		"an import":                 {counters, 3, 0, 1, now, false},
		"a restore":                 {counters, 3, 0, lost, now, true},
		"changed since the restore": {counters, 3, lost, lost, now, false},
		"a second restore":          {counters, 3, lost, lost + 1, now, true},
		"a high version":            {counters, 1_000_000_000, 0, lost, now, true},
		"a clock that is behind":    {counters, 3, 0, lost, now.AddDate(-20, 0, 0), true},
		"no history":                {txn.Table[int]{ID: counters.ID}, 3, 0, lost, now, false},
	} {
		got := versionAfter(t, test.table, test.version, test.written, test.era, test.now)
		if test.jumps && (got < test.version+1_000_000 || got > math.MaxInt32) || !test.jumps && got != test.version+1 {
			t.Errorf("%s: version %d follows %d", name, got, test.version)
		}
	}
}

// Two clusters that are restored from one backup know nothing of each other.
func TestASecondRestoreOfABackupJumpsFurther(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	first := versionAfter(t, counters, 3, 0, record.FirstEraAfterLoss, now)
	second := versionAfter(t, counters, 3, 0, record.FirstEraAfterLoss, now.Add(time.Minute))
	if second < first+200 {
		t.Errorf("the versions are %d and %d", first, second)
	}
}

func TestAVersionJumpsAlthoughABackfillHasRewrittenItsRecord(t *testing.T) {
	const era = record.FirstEraAfterLoss
	shard := recordtest.New()
	shard.Records[key("a")] = record.Record{
		Key: key("a"), Version: 3, Index: era<<record.EraBits + 5, Inherited: true, Body: []byte("1"),
	}
	m, err := txn.Run(inEra{shard, era}, subject, func(tx *txn.Tx) error {
		counters.Put(tx, key("a"), 2)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Writes[0].Version; got < 1_000_000 {
		t.Errorf("version %d follows 3", got)
	}
}
