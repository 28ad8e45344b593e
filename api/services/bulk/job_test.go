package bulk

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// apply runs a transaction on an in-memory control group.
func apply(shard *recordtest.FakeShard, fn txn.Func) error {
	shard.OneShard = true
	_, err := shard.Decide(registerKey.Subject, record.RequestID{}, txn.Rule(registerKey.Subject, fn))
	return err
}

// statusOf returns the HTTP status for the result of a transaction.
func statusOf(t *testing.T, err error) int {
	t.Helper()
	var issue *fhir.Issue
	if errors.As(err, &issue) {
		return issue.Status
	} else if err != nil {
		t.Fatal(err)
	}
	return 200
}

func TestJobLimits(t *testing.T) {
	shard := recordtest.New()
	for _, c := range []struct {
		id, application string
		want            int
	}{
		{"1", "a", 200}, {"2", "a", 200}, {"3", "a", 200}, {"4", "a", 429},
		{"3", "a", 200}, // a retry
		{"4", "b", 200}, {"5", "b", 200}, {"6", "b", 200}, {"7", "c", 200}, {"8", "c", 200}, {"9", "d", 429},
	} {
		j := jobState{ID: c.id, Application: c.application}
		err := apply(shard, func(tx *txn.Tx) error { return j.create(tx, order{}, time.Unix(1e9, 0)) })
		if got := statusOf(t, err); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestFailedTurns(t *testing.T) {
	for name, c := range map[string]struct {
		err             error
		faults          int
		transient, ends bool
	}{
		"first fault":   {err: txn.ErrCorrupt},
		"last fault":    {err: txn.ErrCorrupt, faults: maxFaults - 1, ends: true},
		"transient":     {err: context.Canceled, faults: maxFaults - 1, transient: true},
		"timeout":       {err: errLate, ends: true},
		"lost snapshot": {err: record.ErrMomentGone, ends: true},
	} {
		shard, j, now := recordtest.New(), jobState{ID: "1", Faults: c.faults}, time.Unix(1e9, 0)
		created := apply(shard, func(tx *txn.Tx) error { return j.create(tx, order{}, now) })
		before, err := job.Read(shard, jobStates, jobKey(j.ID))
		fail := func(tx *txn.Tx) error { return recordFailure(tx, *before, c.err, c.transient, now) }
		if err := errors.Join(created, err, apply(shard, fail)); err != nil {
			t.Fatal(err)
		}
		after, _, err := jobStates.Get(shard, jobKey(j.ID))
		if _, pinned := shard.Records[j.snapshotKey()]; err != nil || pinned == c.ends || (after.Failure != "") != c.ends {
			t.Errorf("%s: pinned %t, state %+v, %v", name, pinned, after, err)
		}
		if err := apply(shard, fail); !errors.Is(err, job.ErrSuperseded) {
			t.Errorf("%s: a stale turn got %v", name, err)
		}
	}
}
