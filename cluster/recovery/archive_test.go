package recovery

import (
	"testing"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/consensus"
	"vertebra/storage/record"
)

func TestReplicaAgainstArchive(t *testing.T) {
	cut := archive.Cut{Time: time.Unix(100, 0), Shards: []archive.ShardCut{{Shard: 1, EntryID: consensus.EntryID{Term: 5, Index: 50}}}}
	for _, c := range []struct {
		name          string
		replica       SurvivingShard
		behind, ahead bool
	}{
		{"equal", SurvivingShard{Shard: 1, Term: 5, Last: 50}, false, false},
		{"shorter", SurvivingShard{Shard: 1, Term: 5, Last: 49}, true, false},
		{"longer", SurvivingShard{Shard: 1, Term: 5, Last: 51}, false, true},
		{"deposed leader", SurvivingShard{Shard: 1, Term: 4, Last: 60}, true, false},
		{"incomplete", SurvivingShard{Shard: 1, Term: 5, Last: 51, Missing: true}, false, false},
		{"just restored", SurvivingShard{Shard: 1, Term: 9, Last: 1 << record.EraBits}, false, false},
		{"merged before the cut", SurvivingShard{Shard: 2, CompleteTo: time.Unix(99, 0)}, true, false},
		{"created after the cut", SurvivingShard{Shard: 2, Term: 5, Last: 51, CompleteTo: time.Unix(101, 0)}, false, false},
	} {
		if behind, ahead := c.replica.isBehind(cut), c.replica.isAhead(cut.Shards[0]); behind != c.behind || ahead != c.ahead {
			t.Errorf("%s: behind %v, ahead %v", c.name, behind, ahead)
		}
	}
}
