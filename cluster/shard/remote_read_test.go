package shard

import (
	"errors"
	"testing"
	"testing/synctest"
)

// A replica can begin to serve after a read has found none, and before the read turns to other nodes. The read must
// then return to it. It must not return to a replica that it has tried, or it would never time out.
func TestRemoteReadReturnsToNewLocalReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t)
		if err := create(t.Context(), r.Shard, "s", "ann"); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			name  string
			tried *Replica
			want  error
		}{
			{"no replica was serving", nil, errServedHere},
			{"the replica was replaced", &Replica{}, errServedHere},
			{"the replica failed", r, ErrUnavailable},
		} {
			if _, err := r.Shard.viewRemote(t.Context(), c.tried, "s", Freshness{}, nil); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", c.name, err, c.want)
			}
		}
	})
}
