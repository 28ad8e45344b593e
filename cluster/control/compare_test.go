package control

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// fakeReplicas is a shard of 100 slots whose visible index rises with each attempt to compare it. The replicas on n1 and
// n2 agree, and a function stands for the one on n3.
type fakeReplicas struct {
	visible uint64
	third   func(context.Context, checksumRequest) (checksumResponse, error)
}

func (f *fakeReplicas) shards() []comparedShard { return []comparedShard{{1, f}} }
func (f *fakeReplicas) Claim() shard.Claim      { return shard.Claim{Shard: 1, High: 99} }
func (f *fakeReplicas) IsRetired() bool         { return false }

func (f *fakeReplicas) VisibleNow(context.Context) (uint64, error) {
	f.visible++
	return f.visible, nil
}

func (f *fakeReplicas) checksum(ctx context.Context, s placement.Server, req checksumRequest) (checksumResponse, error) {
	if s.Node == "n3" {
		return f.third(ctx, req)
	}
	return checksumResponse{}, nil
}

func TestCompareReplicas(t *testing.T) {
	for _, c := range []struct {
		name string
		// These fields describe n3. Its checksum differs from slot differsFrom on, if that is set.
		differsFrom           record.Slot
		collectedTo           uint64
		opensAfter, diesAfter time.Duration
		hangs                 bool
		want                  string
	}{
		{name: "equal", want: "100 slots at 1: [] <nil>"},
		{name: "different", differsFrom: 99, want: "100 slots at 1: [slots 64-99: n3 differs from n1] <nil>"},
		{name: "collected twice", collectedTo: 2, want: "100 slots at 3: [] <nil>"},
		{name: "always collected", collectedTo: 99, want: "64 slots at 5: [] versions are collected faster"},
		{name: "opening", opensAfter: 5 * time.Second, want: "100 slots at 1: [] <nil>"},
		{name: "down", hangs: true, diesAfter: -1, want: "100 slots at 1: [] n3 (unreachable)"},
		{name: "dying", hangs: true, diesAfter: time.Second, want: "64 slots at 1: [] n3@a: it became unreachable"},
		{name: "hung", hangs: true, want: "64 slots at 1: [] n3@a: context deadline exceeded"},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			third := func(ctx context.Context, req checksumRequest) (checksumResponse, error) {
				switch {
				case c.hangs:
					<-ctx.Done()
					return checksumResponse{}, ctx.Err()
				case time.Since(start) < c.opensAfter:
					return checksumResponse{}, base.ErrNoReplica
				case c.differsFrom != 0 && req.High >= c.differsFrom:
					return checksumResponse{Sum: 1}, nil
				}
				return checksumResponse{Collected: req.At <= c.collectedTo}, nil
			}
			alive := func(s placement.Server) bool {
				return s.Node != "n3" || c.diesAfter == 0 || time.Since(start) < c.diesAfter
			}
			var got string
			comparer := newComparer(&fakeReplicas{third: third}, threeVoters(), alive, shard.SystemClock{})
			err := comparer.CompareReplicas(t.Context(), func(r Comparison) {
				got = fmt.Sprintf("%d slots at %d: %v %v", r.Slots, r.At, r.Differ, r.Err)
			})
			if err != nil || !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: got %q, want %q; %v", c.name, got, c.want, err)
			}
		})
	}
}
