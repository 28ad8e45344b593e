package submissions

import (
	"testing"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record/recordtest"
)

func TestALineForAFormerIdentityIsReportedAsRejected(t *testing.T) {
	t.Parallel()
	const number = "9000000009"
	shard := recordtest.New()
	decided, err := txn.Run(shard, number, func(tx *txn.Tx) error {
		people.Decision{Kind: people.DecidedNewIdentity}.Put(tx)
		return nil
	})
	if err != nil || shard.Apply(decided) != nil {
		t.Fatal("cannot store the decision:", err)
	}
	matched := &line{verdict: lineResult{outcome: stored}}
	m, err := txn.Run(shard, number, func(tx *txn.Tx) error {
		return placement{person: number, id: "visit", state: 1, line: matched}.add(tx, "RR8", noon)
	})
	if want := (lineResult{outcome: rejected, reason: numberWithdrawn}); err != nil || !m.IsZero() || matched.verdict != want {
		t.Errorf("got %d writes, the result %+v and the error %v; want no write and %+v", len(m.Writes), matched.verdict, err, want)
	}
}
