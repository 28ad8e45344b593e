package requests

import (
	"testing"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
)

func TestAPositionFromAnUnknownGenerationIsReadLinearizably(t *testing.T) {
	var table shard.Table
	table.InitRoutes(3)
	table.ApplyClaims(shard.Claim{Shard: 1, Generation: 1, High: 681}, shard.Claim{Shard: 4, Generation: 1, Low: 682, High: 1364})
	for _, row := range []struct {
		shard      base.ShardID
		generation uint32
		want       base.Level
	}{{4, 1, base.Positioned}, {1, 0, base.Positioned}, {4, 2, base.Linearizable}, {5, 1, base.Linearizable}} {
		at := base.Position{}.With(base.LogPosition{Shard: row.shard, Generation: row.generation, Index: 9})
		f := freshness{Freshness: base.Freshness{Level: base.Positioned, Position: at}}
		if got := f.onRoutes(table.Routes()); got.Level != row.want {
			t.Errorf("a read at %v has the level %d", at.Places(), got.Level)
		}
	}
}

// The peer's response lists the subjects that it skipped only if the scope asks for them.
func TestARepeatedRemoteReadKeepsItsScope(t *testing.T) {
	for _, scope := range []scope{scopeUsual, scopeConflicts, scopeShard} {
		f := freshness{Freshness: base.Freshness{Level: base.Bounded, MaxAge: time.Second}, scope: scope}
		if got := f.linearizable(); got.Level != base.Linearizable || got.scope != scope {
			t.Errorf("scope %d became %+v", scope, got)
		}
	}
}
