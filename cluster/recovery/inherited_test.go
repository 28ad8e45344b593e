package recovery_test

import (
	"testing"

	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
)

// rewrite returns the transaction of a backfill, which keeps a patient's version.
func rewrite(subject record.Subject) func(record.Reader) (record.Mutation, error) {
	return func(v record.Reader) (record.Mutation, error) {
		rec, _, err := v.Get(PatientKey(subject))
		write := record.Write{Key: rec.Key, Version: rec.Version, Reindexes: rec.Index, SameDocument: rec.Index, Body: rec.Body}
		return record.Mutation{Writes: []record.Write{write}}, err
	}
}

// A version from before a loss must stay recognisable, or its successor would repeat a lost version's number.
func TestARewrittenVersionRemembersThatItPrecedesALoss(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		last, _ := LoseTwo(t, 1)
		NoError(t, recovery.Recover(t.Context(), last.Config().Dir, nil))
		config := last.Config()
		config.Network = NetworkConfig(t, t.TempDir(), "n1", CompactOften).Network
		holder := StartNode(t, config)
		AwaitReady(t, holder)
		n := StartJoining(t, holder, NetworkConfig(t, t.TempDir(), "n2")) // it has no replica, and reads remotely
		const subject = record.Subject("s0")
		for _, step := range []struct {
			name      string
			change    func(record.Reader) (record.Mutation, error)
			inherited bool
		}{
			{"a rewrite", rewrite(subject), true},
			{"a second rewrite", rewrite(subject), true},
			{"a new version", Put(subject, "name", "york"), false},
			{"a rewrite of the new version", rewrite(subject), false},
		} {
			Update(t, n, subject, record.RequestID{}, step.change)
			view, err := n.View(t.Context(), subject, base.Freshness{})
			NoError(t, err)
			rec, _, err := view.Get(PatientKey(subject))
			view.Close()
			NoError(t, err)
			if rec.Index>>record.EraBits != record.FirstEraAfterLoss || rec.Inherited != step.inherited {
				t.Errorf("after %s, the era is %d and Inherited is %t", step.name, rec.Index>>record.EraBits, rec.Inherited)
			}
		}
	})
}
