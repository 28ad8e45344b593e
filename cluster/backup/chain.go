package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/placement"
	"vertebra/consensus"
)

// chain is a run's state for one chain in the archive. Only one goroutine uses it at a time.
type chain struct {
	// ShardCut has the chain's name, its slots, and its last entry in a segment or the journal.
	archive.ShardCut
	// writer is the server that is writing the base, or "" once the base is complete.
	writer   string
	progress baseProgress
	// shipper is the server that wrote the last segment, and is asked first.
	shipper string
	// ended is set if the chain cannot be extended; see errGap.
	ended      bool
	journalled journalled
}

// journalled holds the last entries of a chain, which are in the journal and not yet in a segment.
type journalled struct {
	archive.JournalRange
	entries []consensus.RawEntry
	bytes   int
	// since and first are the time and the value of run.journalObjects when the first entry was written.
	since time.Time
	first int
}

func (j *journalled) append(entries []consensus.RawEntry) {
	const overhead = 40 // of an entry in memory
	for _, entry := range entries {
		j.entries, j.bytes = append(j.entries, entry), j.bytes+overhead+len(entry.Data)
	}
}

// flush writes a chain's journalled entries as a segment.
func (r *run) flush(ctx context.Context, c *chain) error {
	if len(c.journalled.entries) == 0 {
		return nil
	}
	bytes, err := r.at.Chain(c.Chain).PutSegment(ctx, c.journalled.After, c.journalled.entries)
	r.service.metrics.written.WithLabelValues("log").Add(float64(bytes))
	if errors.Is(err, objstore.ErrExists) {
		c.ended = true
		return fmt.Errorf("%w: %w", errGap, err)
	} else if err == nil {
		err = r.checkMounted(ctx)
	}
	if err == nil {
		c.journalled = journalled{}
	}
	return err
}

// checkMounted follows a write to a directory, which went to the local disk if the share was unmounted just before.
func (r *run) checkMounted(ctx context.Context) error {
	if !filepath.IsAbs(r.location) {
		return nil
	}
	return r.at.CheckClaim(ctx, r.writer)
}

// readChain finds the end of a chain. It returns objstore.ErrMissing if the base is incomplete.
func readChain(ctx context.Context, from archive.Chain) (*chain, error) {
	contents, err := from.Contents(ctx)
	if err != nil {
		return nil, err
	}
	end, err := endOf(ctx, contents)
	return &chain{ShardCut: end}, err
}

// endOf returns the last entry in a chain's segments.
func endOf(ctx context.Context, contents archive.Contents) (archive.ShardCut, error) {
	last, err := contents.Tail(ctx)
	m := &contents.Manifest
	return archive.ShardCut{Shard: uint16(m.Shard), Low: m.Low, High: m.High, EntryID: last, Chain: contents.Name}, err
}

// sources returns the servers from which a shard can be copied. Followers that are slow or short of disk space come
// last among the followers.
func (s *Service) sources(id uint16) (followers []string, leader string) {
	for _, of := range s.router.Shards() {
		if uint16(of.ID) == id {
			leader = of.Leader()
		}
	}
	up, loads := s.up(), s.host.Peers.Loads()
	for _, r := range s.directory.Load().Placement.ReplicasOf(placement.ShardID(id)) {
		if server := r.Server.String(); server != leader && slices.Contains(up, server) {
			followers = append(followers, server)
		}
	}
	strained := func(server string) int {
		if loads[server].Slow || loads[server].ReadOnly {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(followers, func(a, b string) int { return cmp.Compare(strained(a), strained(b)) })
	return followers, leader
}

// logSources returns the servers to ask for a shard's log, starting with the preferred one if it has a replica.
func (s *Service) logSources(id uint16, preferred string) []string {
	servers, leader := s.sources(id)
	if leader != "" {
		servers = append(servers, leader)
	}
	if at := slices.Index(servers, preferred); at > 0 && (preferred != leader || preferred == s.host.Server) {
		servers[0], servers[at] = servers[at], servers[0]
	}
	return servers
}

// errGap means that a chain cannot be extended, because it is damaged, the shard's slots have changed, or no replica
// still has the log.
var errGap = errors.New("the archived log cannot be continued without a new base")

// extend asks replicas to write segments until a chain reaches a cut. The cut must have started after the chain was
// last extended.
func (r *run) extend(ctx context.Context, at address, c *chain, to archive.ShardCut) error {
	if c.Low != to.Low || c.High != to.High || c.Index >= to.Index && !c.Matches(to.EntryID) {
		c.ended = true // the shard was split, merged or rolled back
	}
	for !c.ended && c.Index < to.Index {
		if err := r.flush(ctx, c); err != nil {
			return err
		}
		servers := r.service.logSources(c.Shard, c.shipper)
		var failed error
		from, gap := c.Index, false
		for i := 0; i < len(servers) && c.Index == from; i++ {
			resp, err := r.service.send(ctx, servers[i], request{Ship: &shipRequest{at, c.Shard, c.Chain, c.EntryID, to.EntryID}})
			switch {
			case err != nil || resp.Shipped == nil:
				failed = cmp.Or(failed, err)
			case resp.Shipped.Last.Index > from:
				c.EntryID, c.shipper = resp.Shipped.Last, servers[i]
			default:
				gap = gap || resp.Shipped.Gap
			}
		}
		if c.Index > from {
			continue
		}
		if c.ended = gap && failed == nil; !c.ended {
			return fmt.Errorf("shard %d: %w", c.Shard, cmp.Or(failed, errors.New("no replica has reached the cut yet")))
		}
	}
	if c.ended {
		return fmt.Errorf("shard %d: %w", c.Shard, errGap)
	}
	return nil
}
