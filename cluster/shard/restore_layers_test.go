package shard

import (
	"context"
	"testing"

	"vertebra/cluster/base"
	"vertebra/storage"
)

// fixedExpunger is an [Expunger] that always gives the same response.
type fixedExpunger struct{ err error }

func (*fixedExpunger) BeginCopy(base.ShardID) func() { return func() {} }

func (a *fixedExpunger) AdmitLayers(context.Context, base.ShardID, uint64) error { return a.err }

func TestWhenAPullAsksForLayers(t *testing.T) {
	failed := ErrLayersNotAdmitted
	for name, c := range map[string]struct {
		shard   base.ShardID
		history []error // of earlier admissions
		want    bool
	}{
		"a data shard":                    {shard: 1, want: true},
		"the control group":               {shard: 0},
		"without the control group":       {shard: 1, history: []error{failed, failed, failed}},
		"after the control group returns": {shard: 1, history: []error{failed, failed, nil, failed}, want: true},
	} {
		expunger := new(fixedExpunger)
		host := &Host{Workers: BackgroundWork{Expunger: expunger}}
		choice := layerChoice{replica: &Replica{Host: host, ID: c.shard}}
		for _, expunger.err = range c.history {
			if err := choice.admit(t.Context(), &storage.Manifest{Layered: true}); err != expunger.err {
				t.Errorf("%s: the admission returned %v", name, err)
			}
		}
		if got := choice.wanted(); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
