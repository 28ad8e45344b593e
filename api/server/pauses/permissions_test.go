package pauses_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/api/server/pauses"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

var (
	grants   = txn.Table[bool]{ID: record.PointerPermissions}
	grantKey = record.Key{Subject: record.ControlPrefix + "grant", Table: grants.ID}
)

// revokedDuringAPause returns a cluster whose replica still has a grant that has been revoked.
func revokedDuringAPause(t *testing.T, mark base.PauseMark) *apitest.Cluster {
	c := new(apitest.Cluster)
	for _, granted := range []bool{true, false} {
		err := backend.Update(t.Context(), c, grantKey.Subject, func(tx *txn.Tx) error {
			grants.Put(tx, grantKey, granted)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	c.Mark, c.Paused, c.Behind = mark, true, 1
	return c
}

func isGranted(ctx context.Context, t *testing.T, c backend.Cluster) (granted bool) {
	err := pauses.Permissions(c, time.Second)(ctx, grantKey.Subject, func(r record.Reader) (err error) {
		granted, _, err = grants.Get(r, grantKey)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return granted
}

func TestNoLookUpMissesWhatEndedDuringAPause(t *testing.T) {
	for _, mark := range []base.PauseMark{{Watched: true}, {Suspected: true}, {Suspected: true, Index: 1}} {
		c := revokedDuringAPause(t, mark)
		if isGranted(t.Context(), t, c) {
			t.Errorf("%+v: a look-up without a check finds the grant", mark)
		}
		for _, writes := range []bool{false, true} {
			check := new(pauses.Check)
			granted := isGranted(check.Open(t.Context(), writes), t, c)
			if passes, err := check.Close(t.Context()); granted && passes || err != nil {
				t.Errorf("%+v, writes = %v: the check passes, err = %v", mark, writes, err)
			}
			if isGranted(check, t, c) {
				t.Errorf("%+v, writes = %v: the repeated request finds the grant", mark, writes)
			}
		}
		var granted bool
		err := pauses.Confirmed(t.Context(), func(ctx context.Context) error {
			granted = isGranted(ctx, t, c)
			return nil
		})
		if granted || err != nil {
			t.Errorf("%+v: a confirmed look-up has granted = %v, err = %v", mark, granted, err)
		}
	}
}

func TestAWriteIsRepeatedOnlyIfItHasProposedNothing(t *testing.T) {
	for _, proposed := range []bool{false, true} {
		c, check := revokedDuringAPause(t, base.PauseMark{Suspected: true, Index: 1}), new(pauses.Check)
		ctx := check.Open(t.Context(), true)
		isGranted(ctx, t, c)
		premise := ctx.Value(base.PremiseKey{}).(base.Premise)
		if index, err := premise.Index(), premise.Confirm(ctx); index != 1 || err == nil {
			t.Errorf("the premise has the index %d, and err = %v", index, err)
		}
		if proposed {
			premise.NoteProposal()
		}
		if passes, err := check.Close(ctx); passes != proposed || err != nil {
			t.Errorf("proposed = %v: passes = %v, err = %v", proposed, passes, err)
		}
	}
}

func TestConfirmedLookUpsShareARoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 40 * time.Millisecond
		c := distantLeader{revokedDuringAPause(t, base.PauseMark{Suspected: true}), roundTrip}
		c.Behind = 0
		began := time.Now()
		err := pauses.Confirmed(t.Context(), func(ctx context.Context) error {
			for range 3 {
				isGranted(ctx, t, c)
			}
			return nil
		})
		if took := time.Since(began); took != roundTrip || err != nil {
			t.Errorf("they take %v, err = %v", took, err)
		}
	})
}

// distantLeader is a cluster in which a linearizable view takes a round trip.
type distantLeader struct {
	*apitest.Cluster
	roundTrip time.Duration
}

func (c distantLeader) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	if f.Level == base.Linearizable {
		<-time.After(c.roundTrip)
	}
	return c.Cluster.View(ctx, subject, f)
}
