package cluster_test

import (
	"encoding/json"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/stamps"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
)

// heldStamp returns the stamp that a closed node holds of another.
func heldStamp(t *testing.T, n, of *cluster.Node) stamps.Stamp {
	store, err := datadir.OpenStopped(n.Config().Dir, nil)
	NoError(t, err)
	raw, err := store.Log(0).Stable("stamps")
	NoError(t, err, store.Close())
	var state struct{ Ledger stamps.Ledger }
	NoError(t, json.Unmarshal(raw, &state))
	return state.Ledger.NoteFor(of.Identity().String()).Held
}

// All disks have the fault, so that no read can avoid it by a change of leader.
func TestABadDiskDelaysStampsButNoRead(t *testing.T) {
	const lasts, slowestRead = 30 * time.Second, 50 * time.Millisecond
	belowFloor := uint64(1 << 19)
	for name, c := range map[string]struct {
		faults diskfault.Faults
		delays bool
	}{
		"healthy": {diskfault.Faults{}, false},
		"slow":    {diskfault.Faults{FsyncDelay: diskfault.Duration(5 * time.Second)}, true},
		"full":    {diskfault.Faults{AvailableBytes: &belowFloor}, true},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			started := time.Now()
			nodes := StartCluster(t, 3, disks.config, OneShard)
			Populate(t, nodes[0], 1)
			Pause(t, witnessed)
			for _, n := range nodes {
				disks.set(t, n, c.faults)
			}
			for end := time.Now().Add(lasts); time.Now().Before(end); {
				for _, n := range nodes {
					began := time.Now()
					body, _ := Get(t, n, "s0", base.Freshness{})
					if took := time.Since(began); body != "name0|leeds" || took > slowestRead {
						t.Fatalf("%s read %q in %v", n.Identity().Node, body, took)
					}
				}
				Pause(t, 130*time.Millisecond) // so that reads meet every phase of a stamp
			}
			for _, n := range nodes {
				disks.set(t, n, diskfault.Faults{})
			}
			Pause(t, witnessed)
			seconds := int(time.Since(started).Round(time.Second).Seconds())
			CloseNode(t, nodes[0])
			missed := seconds - int(heldStamp(t, nodes[0], nodes[1]).Count)
			isDelayed := time.Duration(missed)*time.Second > lasts/2 // the start takes a few seconds too
			if missed < 0 || isDelayed != c.delays {
				t.Errorf("%d of %d seconds passed without a stamp", missed, seconds)
			}
		})
	}
}
