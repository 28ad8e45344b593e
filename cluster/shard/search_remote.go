package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/readtrace"
	"vertebra/index"
	"vertebra/storage/record"
)

// Searchers divides the data shards into searchable local replicas and shards that must be searched remotely.
func (t *Table) Searchers() (here []*Replica, away []*Shard) { return t.routes.Load().searchers(false) }

// searchers implements Table.Searchers. If indexed is set, a local replica also needs a usable search index.
func (r *routes) searchers(indexed bool) (here []*Replica, away []*Shard) {
	here = make([]*Replica, 0, len(r.shards)-1)
	for _, s := range r.shards[1:] {
		r := s.Serving()
		if r == nil || indexed && !r.isIndexed() {
			away = append(away, s)
			continue
		}
		here = append(here, r)
	}
	return here, away
}

// ErrUnknownQuery means that a query has no registered name, so it cannot run on another node.
var ErrUnknownQuery = errors.New("cluster: unknown query")

// searchTries limits how often part of a search is reassigned to another node.
const searchTries = 3

// searchAll runs the local and remote parts concurrently and merges their results. If a node fails, its shards are
// reassigned.
func (t *Table) searchAll(ctx context.Context, q *index.Query, f Freshness, here []*Replica, away []*Shard, indexed bool) (SearchResult, error) {
	if len(away) == 0 {
		return t.SearchLocal(ctx, q, f, here)
	}
	found := SearchResult{Servers: map[ShardID]string{}}
	var part SearchResult
	var searching errgroup.Group
	if len(here) > 0 {
		searching.Go(func() (err error) {
			defer background.Working(ctx).Done()
			part, err = t.SearchLocal(ctx, q, f, here)
			return err
		})
	}
	err := t.searchRemote(ctx, q, f, away, indexed, &found)
	if failed := searching.Wait(); failed != nil {
		return SearchResult{}, failed
	}
	if err != nil {
		return SearchResult{}, err
	}
	found.add(part, q.Limit)
	return found, nil
}

func (t *Table) searchRemote(ctx context.Context, q *index.Query, f Freshness, away []*Shard, indexed bool, found *SearchResult) error {
	defer beginWait(ctx, nil, readtrace.Unaccounted, "").end(nil)
	if q.Name == "" {
		return fmt.Errorf("%w: it has no name", ErrUnknownQuery)
	}
	patience := t.Host.Clock.Base.After(LeaderTimeout)
	failing := map[string]bool{}
	for attempt := 0; ; attempt++ {
		left, err := t.searchCover(ctx, q, f, away, failing, found)
		if err != nil {
			return err
		}
		if len(left) == 0 {
			return nil
		}
		away = left
		for _, s := range left { // a split's new shard opens just after it is routed, and may exist only here
			if r := s.Serving(); r != nil && (!indexed || r.isIndexed()) && s.Claim().Generation > 0 {
				return errServedHere
			}
			if s.IsRetired() {
				return ErrMoved
			}
		}
		if attempt < searchTries {
			continue
		}
		clear(failing) // they may have recovered
		if !t.Host.pause(ctx, readtrace.Peer, LeaderPoll, patience) {
			return Retry(ErrUnavailable, time.Second)
		}
	}
}

// searchCover searches the shards on a covering set of nodes, and returns the shards that could not be searched.
func (t *Table) searchCover(ctx context.Context, q *index.Query, f Freshness, away []*Shard, failing map[string]bool, found *SearchResult) (left []*Shard, err error) {
	parts, left := t.covers.get(away, failing, t.Host.Clock.Base.Now())
	type resp struct {
		part SearchResult
		err  error
	}
	responses := make([]resp, len(parts))
	var searching errgroup.Group
	for i, p := range parts {
		searching.Go(func() error {
			responses[i].part, responses[i].err = t.searchAt(ctx, p, q, f)
			return nil
		})
	}
	_ = searching.Wait()
	for i, p := range parts {
		switch a := responses[i]; {
		case a.err == nil:
			t.Host.countRemote(p.server)
			found.add(a.part, q.Limit)
			for _, s := range p.shards {
				found.Servers[s.ID] = p.server
			}
		case final(a.err):
			return nil, a.err
		default:
			failing[p.server] = true
			left = append(left, p.shards...)
		}
	}
	return left, nil
}

// searchAt has a node search its part.
func (t *Table) searchAt(ctx context.Context, p coverPart, q *index.Query, f Freshness) (SearchResult, error) {
	began := t.Host.Clock.Base.Now()
	if f.Level == Linearizable {
		t.Host.ReadLeases.NoteRead(t.Host.Clock.Base.Now()) // as in viewRemote
	}
	f = f.forPeer()
	req := record.AppendBytes(record.AppendBytes(nil, q.Name), q.Args)
	req = binary.AppendUvarint(req, uint64(len(p.shards)))
	for _, s := range p.shards {
		req = binary.AppendUvarint(req, uint64(s.ID))
		req = appendFreshness(req, s.ID, f)
	}
	resp, err := t.Host.CallAt(ctx, p.server, CallSearch, req)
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
		return SearchResult{}, Retry(ErrUnavailable, time.Second)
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
