package requests

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// errIndexRebuilding means that a search needs this node's index, which will not be ready before the search times out.
var errIndexRebuilding = fmt.Errorf("%w: the search index is being rebuilt", base.ErrUnavailable)

// searchAll searches the shards, and merges the results of the nodes.
func (rt *Router) searchAll(ctx context.Context, q *index.Query, f freshness, shards []*shard.Shard) (SearchResult, error) {
	if here := servingAll(shards); here != nil {
		prompt := f
		prompt.patience = shard.WaitNever
		found, err := rt.searchLocal(ctx, q, prompt, here)
		if !errors.Is(err, base.ErrNoReplica) {
			return found, err
		}
	}
	rc := newSearchRace(rt, q, f)
	if err := rc.run(ctx, shards...); err != nil {
		return SearchResult{}, err
	}
	found := SearchResult{Servers: make(map[base.ShardID]string, len(shards))}
	for _, c := range rc.won {
		found.add(c.result, q.Limit)
		for _, i := range c.Shards {
			if c.Server != rt.Host.Server {
				found.Servers[shards[i].ID] = c.Server
			}
		}
	}
	return found, nil
}

// newSearchRace returns the race for a query. Once that is known to need the search index, a local replica takes part
// only if it is indexed.
//
// As a method of Router, it would make every package that uses a Router compile the methods of race again.
func newSearchRace(rt *Router, q *index.Query, f freshness) *race[SearchResult] {
	var needsIndex atomic.Bool
	onlyHere := func(r *shard.Replica) bool { return !r.IsIndexed() && len(r.Shard.RemoteReplicas()) == 0 }
	return &race[SearchResult]{
		router: rt, work: "search " + q.Name, lengthy: true, keepLocal: q.Name == "",
		judge: func(r *shard.Replica) (bool, bool) {
			return !needsIndex.Load() || r.IsIndexed(), r.IsLastResort(f.Freshness)
		},
		local: func(ctx context.Context, in []*shard.Replica) (SearchResult, error) {
			found, err := rt.searchLocal(ctx, q, f, in)
			if errors.Is(err, shard.ErrNotIndexed) {
				needsIndex.Store(true)
				if left := rt.Host.Workers.Indexer.Backlog().Remaining; left > shard.ConfirmTimeout && slices.ContainsFunc(in, onlyHere) {
					err = base.Retry(errIndexRebuilding, left)
				}
			}
			return found, err
		},
		remote: func(ctx context.Context, server string, shards []*shard.Shard) (SearchResult, error) {
			return rt.searchAt(ctx, server, shards, q, f)
		},
	}
}

// searchAt has another node search some shards.
func (rt *Router) searchAt(ctx context.Context, server string, shards []*shard.Shard, q *index.Query, f freshness) (SearchResult, error) {
	if q.Name == "" {
		return SearchResult{}, fmt.Errorf("%w: it has no name", base.ErrUnknownQuery)
	}
	began := rt.Host.Clock.Base.Now()
	if f.Level == base.Linearizable {
		shards[0].NoteRead() // as for a remote view
	}
	f = f.forPeer()
	req := record.AppendBytes(record.AppendBytes(nil, q.Name), q.Args)
	req = binary.AppendUvarint(req, uint64(len(shards)))
	for _, s := range shards {
		req = binary.AppendUvarint(req, uint64(s.ID))
		req = appendFreshness(req, s.ID, f)
	}
	hint := rt.hintForPeer(ctx, q)
	if hint != nil {
		req = appendHint(req, hint)
	}
	resp, err := rt.Host.CallAt(ctx, server, rpc.CallSearch, req)
	if err != nil {
		return SearchResult{}, err
	}
	skipped, resp, err := cutSkipped(resp, f)
	if err != nil {
		return SearchResult{}, err
	}
	found, err := decodeSearchResult(resp, hint)
	found.skipped = skipped
	if found.Age > 0 {
		found.Age += rt.Host.Clock.Base.Now().Sub(began)
	}
	if err == nil && f.Level == base.Bounded && found.Age > f.MaxAge {
		return rt.searchAt(ctx, server, shards, q, f.linearizable())
	}
	return found, err
}

// HandleSearch handles CallSearch. The request has one freshness per shard, since each carries that shard's position.
// It may end with a hint.
func (rt *Router) HandleSearch(ctx context.Context, body []byte) ([]byte, error) {
	c := decoder{record.Decoder{Rest: body}}
	name, args := string(c.Bytes()), c.Bytes()
	count := c.Uvarint()
	if c.Bad || count > base.MaxShardID {
		return nil, rpc.ErrPeerCodec
	}
	maker, known := rt.Host.Queries[name]
	if !known {
		maker = func([]byte) (*index.Query, error) { return nil, base.ErrUnknownQuery }
	}
	q, err := maker(args)
	if err != nil { // the requester runs a different release; another node may support the query
		rt.Host.Log.Error("cannot decode a peer's search query; it may run a different release", "query", name, "error", err)
		return nil, base.ErrNoReplica
	}
	var in []*shard.Replica
	var f freshness
	for range count {
		id := base.ShardID(c.Uvarint())
		part := c.freshness(id)
		if c.Bad || id > base.MaxShardID || id == 0 {
			return nil, rpc.ErrPeerCodec
		}
		s := rt.ShardByID(id)
		if s == nil {
			return nil, base.ErrNoReplica // created by a split that this node has not seen yet
		}
		if s.IsRetired() {
			return nil, base.ErrMoved
		}
		r := s.Serving()
		if r == nil {
			return nil, base.ErrNoReplica
		}
		part.Position = f.Position.Join(part.Position)
		f = part
		in = append(in, r)
	}
	var hint *prefetch.Hint
	if len(c.Rest) > 0 {
		hint = c.hint()
		if len(c.Rest) > 0 {
			c.hintExtension(hint)
		}
	}
	if err := c.end(); err != nil {
		return nil, err
	}
	f.patience = shard.WaitUnlessStranded
	slices.SortFunc(in, func(a, b *shard.Replica) int { return int(a.ID) - int(b.ID) })
	found, err := rt.searchLocal(ctx, q, f, in)
	if err != nil {
		return nil, err
	}
	resp := appendSkipped(nil, f, found.skipped)
	resp = appendSearchResult(resp, found)
	if hint != nil {
		resp = appendPrefetched(resp, found, in, hint)
	}
	return resp, nil
}

func appendSearchResult(b []byte, f SearchResult) []byte {
	var tooMany byte
	if f.TooMany {
		tooMany = 1
	}
	b = append(b, tooMany)
	b = binary.AppendVarint(b, int64(f.Age))
	b = binary.AppendUvarint(b, uint64(len(f.Position.Places())))
	for _, at := range f.Position.Places() {
		b = binary.AppendUvarint(b, uint64(at.Shard))
		b = binary.AppendUvarint(b, uint64(at.Generation))
		b = binary.AppendUvarint(b, at.Index)
	}
	b = binary.AppendUvarint(b, uint64(len(f.Matches)))
	for _, m := range f.Matches {
		b = binary.AppendUvarint(record.AppendBytes(b, m.Subject), math.Float64bits(m.Score))
	}
	return b
}

// decodeSearchResult decodes the response to a request with the given hint, which may be nil.
func decodeSearchResult(b []byte, hint *prefetch.Hint) (f SearchResult, err error) {
	c := decoder{record.Decoder{Rest: b}}
	f.TooMany = c.Byte() == 1
	f.Age = time.Duration(c.Varint())
	var places []base.LogPosition
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		places = append(places, c.place(base.ShardID(c.Uvarint())))
	}
	f.Position = base.PositionOf(places)
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		f.Matches = append(f.Matches, index.Match{Subject: string(c.Bytes()), Score: math.Float64frombits(c.Uvarint())})
	}
	if hint != nil {
		f.prefetched = c.prefetched(hint)
	}
	return f, c.end()
}
