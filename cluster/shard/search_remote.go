package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/index"
	"vertebra/storage/record"
)

// Searchers divides the data shards into searchable local replicas and shards that must be searched remotely.
func (t *Table) Searchers() (here []*Replica, away []*Shard) {
	for _, s := range t.Shards()[1:] {
		r := s.Serving()
		if r == nil {
			away = append(away, s)
			continue
		}
		here = append(here, r)
	}
	return here, away
}

// ErrUnknownQuery means that a query has no registered name, so it cannot run on another node.
var ErrUnknownQuery = errors.New("cluster: unknown query")

// errIndexRebuilding means that a search needs this node's index, which will not be ready before the search times out.
var errIndexRebuilding = fmt.Errorf("%w: the search index is being rebuilt", ErrUnavailable)

// searchAll searches the shards, and merges the results of the nodes.
func (t *Table) searchAll(ctx context.Context, q *index.Query, f Freshness, shards []*Shard) (SearchResult, error) {
	if here := servingAll(shards); here != nil {
		prompt := f
		prompt.patience = waitNever
		found, err := t.SearchLocal(ctx, q, prompt, here)
		if !errors.Is(err, ErrNoReplica) {
			return found, err
		}
	}
	rc := newSearchRace(t, q, f)
	if err := rc.run(ctx, shards...); err != nil {
		return SearchResult{}, err
	}
	found := SearchResult{Servers: make(map[ShardID]string, len(shards))}
	for _, c := range rc.won {
		found.add(c.result, q.Limit)
		for _, i := range c.Shards {
			if c.Server != t.Host.Server {
				found.Servers[shards[i].ID] = c.Server
			}
		}
	}
	return found, nil
}

// newSearchRace returns the race for a query. Once that is known to need the search index, a local replica takes part
// only if it is indexed.
//
// As a method of Table, it would make every package that uses a Table compile the methods of race again.
func newSearchRace(t *Table, q *index.Query, f Freshness) *race[SearchResult] {
	var needsIndex atomic.Bool
	onlyHere := func(r *Replica) bool { return !r.isIndexed() && len(r.Shard.RemoteReplicas()) == 0 }
	return &race[SearchResult]{
		work: "search " + q.Name, lengthy: true, keepLocal: q.Name == "",
		judge: func(r *Replica) (bool, bool) { return !needsIndex.Load() || r.isIndexed(), r.isLastResort(f) },
		local: func(ctx context.Context, in []*Replica) (SearchResult, error) {
			found, err := t.SearchLocal(ctx, q, f, in)
			if errors.Is(err, errNotIndexed) {
				needsIndex.Store(true)
				if left := t.Host.Workers.Indexer.Backlog().Remaining; left > ConfirmTimeout && slices.ContainsFunc(in, onlyHere) {
					err = Retry(errIndexRebuilding, left)
				}
			}
			return found, err
		},
		remote: func(ctx context.Context, server string, shards []*Shard) (SearchResult, error) {
			return t.searchAt(ctx, server, shards, q, f)
		},
	}
}

// searchAt has another node search some shards.
func (t *Table) searchAt(ctx context.Context, server string, shards []*Shard, q *index.Query, f Freshness) (SearchResult, error) {
	if q.Name == "" {
		return SearchResult{}, fmt.Errorf("%w: it has no name", ErrUnknownQuery)
	}
	began := t.Host.Clock.Base.Now()
	if f.Level == Linearizable {
		t.Host.ReadLeases.NoteRead(t.Host.Clock.Base.Now()) // as for a remote view
	}
	f = f.forPeer()
	req := record.AppendBytes(record.AppendBytes(nil, q.Name), q.Args)
	req = binary.AppendUvarint(req, uint64(len(shards)))
	for _, s := range shards {
		req = binary.AppendUvarint(req, uint64(s.ID))
		req = appendFreshness(req, s.ID, f)
	}
	resp, err := t.Host.CallAt(ctx, server, CallSearch, req)
	if err != nil {
		return SearchResult{}, err
	}
	skipped, resp, err := cutSkipped(resp, f)
	if err != nil {
		return SearchResult{}, err
	}
	found, err := decodeSearchResult(resp)
	found.skipped = skipped
	if found.Age > 0 {
		found.Age += t.Host.Clock.Base.Now().Sub(began)
	}
	if err == nil && f.Level == Bounded && found.Age > f.MaxAge {
		return t.searchAt(ctx, server, shards, q, Freshness{Position: f.Position, scope: f.scope})
	}
	return found, err
}

// HandleSearch handles CallSearch. The request has one freshness per shard, since each carries that shard's position.
func (t *Table) HandleSearch(ctx context.Context, body []byte) ([]byte, error) {
	c := decoder{record.Decoder{Rest: body}}
	name, args := string(c.Bytes()), c.Bytes()
	count := c.Uvarint()
	if c.Bad || count > MaxShardID {
		return nil, ErrPeerCodec
	}
	maker, known := t.Host.Queries[name]
	if !known {
		maker = func([]byte) (*index.Query, error) { return nil, ErrUnknownQuery }
	}
	q, err := maker(args)
	if err != nil { // the requester runs a different release; another node may support the query
		t.Host.Log.Error("cannot decode a peer's search query; it may run a different release", "query", name, "error", err)
		return nil, ErrNoReplica
	}
	var in []*Replica
	f := Freshness{}
	for range count {
		id := ShardID(c.Uvarint())
		part := c.freshness(id)
		if c.Bad || id > MaxShardID || id == 0 {
			return nil, ErrPeerCodec
		}
		s := t.ShardByID(id)
		if s == nil {
			return nil, ErrNoReplica // created by a split that this node has not seen yet
		}
		if s.IsRetired() {
			return nil, ErrMoved
		}
		r := s.Serving()
		if r == nil {
			return nil, ErrNoReplica
		}
		part.Position = f.Position.Join(part.Position)
		f = part
		in = append(in, r)
	}
	if err := c.end(); err != nil {
		return nil, err
	}
	f.patience = waitUnlessStranded
	slices.SortFunc(in, func(a, b *Replica) int { return int(a.ID) - int(b.ID) })
	found, err := t.SearchLocal(ctx, q, f, in)
	if err != nil {
		return nil, err
	}
	resp := appendSkipped(nil, f, found.skipped)
	return appendSearchResult(resp, found), nil
}

func appendSearchResult(b []byte, f SearchResult) []byte {
	var tooMany byte
	if f.TooMany {
		tooMany = 1
	}
	b = append(b, tooMany)
	b = binary.AppendVarint(b, int64(f.Age))
	b = binary.AppendUvarint(b, uint64(len(f.Position.places)))
	for _, at := range f.Position.places {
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

func decodeSearchResult(b []byte) (f SearchResult, err error) {
	c := decoder{record.Decoder{Rest: b}}
	f.TooMany = c.Byte() == 1
	f.Age = time.Duration(c.Varint())
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		f.Position.places = withPlace(f.Position.places, LogPosition{ShardID(c.Uvarint()), uint32(c.Uvarint()), c.Uvarint()})
	}
	for n := c.Uvarint(); n > 0 && !c.Bad; n-- {
		f.Matches = append(f.Matches, index.Match{Subject: string(c.Bytes()), Score: math.Float64frombits(c.Uvarint())})
	}
	return f, c.end()
}
