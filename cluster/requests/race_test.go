package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/detour"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage/record"
)

// scatteredEnv has five peers, 10 ms apart. Each shard is on three of them. If set, serve handles every call.
type scatteredEnv struct {
	standaloneEnv
	serve func(req []byte) ([]byte, error)
}

func (*scatteredEnv) Alive(placement.Server) bool { return true }
func (*scatteredEnv) Centre(node string) string   { return node }

func (*scatteredEnv) ShortestRoundTrip(server string) (time.Duration, bool) {
	return time.Duration(server[0]-'a') * 10 * time.Millisecond, true
}

func (*scatteredEnv) Replicas(id base.ShardID) (all []placement.Replica) {
	for i := range base.ShardID(3) {
		all = append(all, placement.Replica{Server: placement.Server{Node: string(rune('a' + (id+i)%5)), Incarnation: "1"}})
	}
	return all
}

func (e *scatteredEnv) Call(_ context.Context, _ string, _ byte, req []byte) ([]byte, error) {
	return rpc.EncodeResponse(e.serve(req[1:]))
}

func (e *scatteredEnv) newRouter(shards int) *Router {
	table := shard.NewTable(shard.NewHost(context.Background(), shard.HostConfig{}))
	table.Host.Server = "self"
	table.Host.SetCluster(e, e)
	table.InitRoutes(shards)
	return NewRouter(table)
}

// Two nodes hang, fail or are slow. Each shard must be served once, and every other result must be released.
func TestRaceServesEveryShardOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(300) {
			rt := new(scatteredEnv).newRouter(7)
			rng, shards := rand.New(rand.NewPCG(seed, 0)), rt.Shards()[1:]
			var delays [5]time.Duration
			for range 2 {
				delays[rng.IntN(5)] = []time.Duration{-1, time.Hour, time.Duration(rng.IntN(150)) * time.Millisecond}[rng.IntN(3)]
			}
			var open atomic.Int64
			rc := race[[]*shard.Shard]{router: rt, discard: func([]*shard.Shard) { open.Add(-1) }}
			rc.remote = func(ctx context.Context, server string, asked []*shard.Shard) ([]*shard.Shard, error) {
				delay := delays[server[0]-'a']
				if delay < 0 {
					return nil, base.ErrNoReplica
				}
				pacing.Sleep(ctx, delay+time.Millisecond)
				open.Add(1) // a cancelled call may succeed too
				return asked, nil
			}
			trace, began := readtrace.New(t.Context()), time.Now()
			check(t, rc.run(trace, shards...))
			var served []*shard.Shard
			for _, c := range rc.won {
				served = append(served, c.result...)
			}
			slices.SortFunc(served, func(a, b *shard.Shard) int { return cmp.Compare(a.ID, b.ID) })
			if took := time.Since(began); !slices.Equal(served, shards) || int(open.Load()) != len(rc.won) || took > 200*time.Millisecond {
				t.Fatalf("seed %d: %d shards after %v; %d results are open, and %d used", seed, len(served), took, open.Load(), len(rc.won))
			}
			if avoided := trace.Breakdown(0).Avoided; delays[0] == time.Hour && !slices.Contains(avoided, "a") {
				t.Fatalf("seed %d: the trace names %v", seed, avoided)
			}
		}
	})
}

func TestRaceEnds(t *testing.T) {
	for _, row := range []struct {
		name        string
		lengthy     bool
		takes, ends time.Duration
		err, want   error
	}{
		{"all hang", false, time.Hour, remoteReadTimeout, nil, base.ErrUnavailable},
		{"all fail", true, 0, remoteReadTimeout, base.ErrNoReplica, base.ErrUnavailable},
		{"all time out", true, shard.ConfirmTimeout, remoteReadTimeout, base.ErrUnavailable, base.ErrUnavailable},
		{"a long search", true, 8 * time.Second, 8 * time.Second, nil, nil},
		{"a broad search", true, 0, 0, base.ErrTooBroad, base.ErrTooBroad},
		{"collected everywhere", false, 0, detour.MinDelay, record.ErrCollected, record.ErrCollected},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			rt := new(scatteredEnv).newRouter(1)
			rc := race[int]{router: rt, lengthy: row.lengthy, remote: func(ctx context.Context, _ string, _ []*shard.Shard) (int, error) {
				calls.Add(1)
				pacing.Sleep(ctx, row.takes)
				return 0, row.err
			}}
			began := time.Now()
			_, _, err := rc.one(t.Context(), rt.ShardByID(1))
			if took := time.Since(began); !errors.Is(err, row.want) || took != row.ends || calls.Load() > 150 {
				t.Errorf("%s: %v after %v and %d calls", row.name, err, took, calls.Load())
			}
		})
	}
}

func put(t *testing.T, rt *Router, key record.Key, version uint64, size int) base.Position {
	res, err := rt.Update(t.Context(), key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Writes: []record.Write{{Key: key, Version: version, Body: make([]byte, size)}}}, nil
	})
	check(t, err)
	return res.Position
}

// The replica that was searched has left the node, and the match has changed since.
func TestMatchIsReadAtTheIndexOfItsSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner, s := startShard(t)
		key := record.Key{Subject: "s", Table: record.Demographics}
		found := SearchResult{Position: put(t, owner, key, 1, 1)}
		put(t, owner, key, 2, 1)
		env := scatteredEnv{serve: func(req []byte) ([]byte, error) { return HandleRead(t.Context(), s, req) }}
		view, err := env.newRouter(1).ViewAtSearch(t.Context(), found, "s")
		check(t, err)
		if rec, _, err := view.Get(key); rec.Version != 1 {
			t.Errorf("got version %d, %v", rec.Version, err)
		}
	})
}

func TestRemoteHistoryIsReadInPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, size = 400, 10 << 10
		owner, s := startShard(t)
		calls := 0
		key := func(i int) record.Key {
			return record.Key{Subject: "s", Table: record.Results, Rest: fmt.Sprint(1000 + i)}
		}
		var at base.Position
		for i := 1; i < count; i += 2 {
			at = put(t, owner, key(i), uint64(i), size)
		}
		env := scatteredEnv{serve: func(req []byte) ([]byte, error) {
			calls++
			return HandleRead(t.Context(), s, req)
		}}
		for _, step := range []int{1, count - 1, 171} { // forwards, backwards and scattered
			calls = 0
			rt := env.newRouter(1)
			r := &RemoteRead{ctx: t.Context(), router: rt, shard: rt.ShardByID(1), at: at.Of(1).Index}
			for n := range count {
				i := n * step % count
				if rec, found, err := r.Get(key(i)); err != nil || found != (i%2 == 1) || int(rec.Version) != i%2*i {
					t.Fatalf("record %d: version %d, %v", i, rec.Version, err)
				}
			}
			if calls > allPagesAt+count/2*size/readBytes+1 {
				t.Errorf("step %d: %d calls", step, calls)
			}
		}
	})
}

func TestReadAheadIsBounded(t *testing.T) {
	a, body := new(readAhead), make([]byte, maxAheadBytes/32)
	for i := 100; i < 140; i++ {
		a.add(bundle{Records: []record.Record{{Key: record.Key{Rest: fmt.Sprint(i)}, Body: body}}})
	}
	for rest, want := range map[string]bool{"107": false, "108": true, "139": true, "1390": false} {
		if a.covers(record.Key{Rest: rest}) != want {
			t.Errorf("covers %s: want %t", rest, want)
		}
	}
}

func TestOverloadedPeersAreAskedAtMostTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		env := &scatteredEnv{serve: func([]byte) ([]byte, error) {
			calls.Add(1)
			return nil, base.Retry(base.ErrOverloaded, time.Second)
		}}
		rt, began := env.newRouter(18), time.Now()
		_, err := rt.View(t.Context(), "s", base.Freshness{})
		if retry, ok := errors.AsType[*base.RetryError](err); !ok || *retry != (base.RetryError{Err: base.ErrOverloaded, After: time.Second}) || calls.Load() != 6 {
			t.Errorf("a read made %d calls to three replicas: %v", calls.Load(), err)
		}
		calls.Store(0)
		_, err = rt.searchOnce(t.Context(), &index.Query{Name: "q", Limit: 1}, base.Freshness{})
		if !errors.Is(err, base.ErrOverloaded) || calls.Load() > 15 {
			t.Errorf("a search made %d calls to five nodes: %v", calls.Load(), err)
		}
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("the rejections took %v", took)
		}
	})
}

// Many reads wait for a leader. Their repeated calls share one budget, and all succeed soon after the election.
func TestRepeatedCallsShareABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reads, outage = 500, 2 * time.Second
		rt := new(scatteredEnv).newRouter(1)
		s, began := rt.ShardByID(1), time.Now()
		var calls atomic.Int64
		var reading sync.WaitGroup
		for range reads {
			reading.Go(func() {
				rc := race[int]{router: rt, remote: func(context.Context, string, []*shard.Shard) (int, error) {
					if time.Since(began) < outage {
						calls.Add(1)
						return 0, base.ErrNoReplica
					}
					return 0, nil
				}}
				if _, _, err := rc.one(t.Context(), s); err != nil {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		}
		reading.Wait()
		if repeats := calls.Load() - 3*reads; repeats > 3000+reads*int64(outage/maxSilence) {
			t.Errorf("%d calls were repeated", repeats)
		}
	})
}

// A read is repeated although other reads take the whole budget.
func TestTheBudgetStarvesNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := new(scatteredEnv).newRouter(1)
		s, began := rt.ShardByID(1), time.Now()
		for rt.Host.Chooser.Repeats(began.Add(time.Minute)) { // the budget is then spent for a minute
		}
		rc := race[int]{router: rt, remote: func(context.Context, string, []*shard.Shard) (int, error) {
			if time.Since(began) < 2*time.Second {
				return 0, base.ErrNoReplica
			}
			return 0, nil
		}}
		_, _, err := rc.one(t.Context(), s)
		check(t, err)
	})
}

// A shard that needed a second call has long been served when the timeout passes, and must not end the search.
func TestAServedShardDoesNotEndALongSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := new(scatteredEnv).newRouter(5)
		shards, began := rt.Shards(), time.Now()
		rc := race[int]{router: rt, lengthy: true, remote: func(ctx context.Context, _ string, asked []*shard.Shard) (int, error) {
			if slices.Contains(asked, shards[2]) {
				pacing.Sleep(ctx, 2*remoteReadTimeout)
			} else if time.Since(began) < detour.MinDelay {
				return 0, base.ErrNoReplica
			}
			return 0, nil
		}}
		check(t, rc.run(t.Context(), shards[5], shards[2]))
	})
}
