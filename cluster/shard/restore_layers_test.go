package shard

import (
	"context"
	"testing"

	"vertebra/cluster/versions"
	"vertebra/storage"
)

// fixedExpunger is an [Expunger] that always gives the same response.
type fixedExpunger struct{ err error }

func (*fixedExpunger) BeginCopy(ShardID) func() { return func() {} }

func (a *fixedExpunger) AdmitLayers(context.Context, ShardID, uint64) error { return a.err }

// versionedMap is a cluster of a given version.
type versionedMap struct {
	ClusterMap
	version int
}

func (m versionedMap) Version() int { return m.version }

func TestWhenAPullAsksForLayers(t *testing.T) {
	failed := ErrLayersNotAdmitted
	for name, c := range map[string]struct {
		shard   ShardID
		version int
		history []error // of earlier admissions
		want    bool
	}{
		"a data shard":                    {shard: 1, version: versions.Release10, want: true},
		"beside the previous release":     {shard: 1, version: versions.Release9},
		"the control group":               {shard: 0, version: versions.Release10},
		"without the control group":       {shard: 1, version: versions.Release10, history: []error{failed, failed, failed}},
		"after the control group returns": {shard: 1, version: versions.Release10, history: []error{failed, failed, nil, failed}, want: true},
	} {
		expunger := new(fixedExpunger)
		host := &Host{Places: versionedMap{version: c.version}, Workers: BackgroundWork{Expunger: expunger}}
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
