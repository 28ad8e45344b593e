package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/placement"
)

// chain is what a run knows of a chain in the archive. One goroutine at a time uses it.
type chain struct {
	// ShardCut has its name and slots, and the last entry that it has.
	archive.ShardCut
	// writer is the server that is writing the base, with progress; "" once the base is whole.
	writer   string
	progress baseProgress
	// shipper is the server that wrote the last segment, and is asked first.
	shipper string
	// ended: no replica has the log that would go on from it.
	ended bool
}

// readChain learns from the archive how far a chain is. A chain without a whole base is a finding.
func readChain(ctx context.Context, from archive.Chain) (*chain, archive.Contents, error) {
	has, err := from.Contents(ctx)
	if err != nil {
		return nil, has, err
	}
	c := &chain{ShardCut: archive.ShardCut{Shard: uint16(has.Manifest.Shard), Low: has.Manifest.Low, High: has.Manifest.High, Chain: from.Name}}
	c.Mark, err = has.Tail(ctx)
	return c, has, err
}

// isUseless reports whether an error says that an object will not be read however often it is tried.
func isUseless(err error) bool {
	return archive.IsFinding(err) || errors.Is(err, archive.ErrKey) || errors.Is(err, archive.ErrNewer)
}

// sources lists the servers that a shard may be copied from, the best first: followers that are neither slow nor short of room,
// then other followers, and the leader last.
func (s *Service) sources(id uint16) (followers []string, leader string) {
	for _, of := range s.node.Shards() {
		if uint16(of.ID) == id {
			leader = of.Leader()
		}
	}
	up, loads := s.up(), s.node.Peers.Loads()
	for _, r := range s.node.Directory.Load().Placement.ReplicasOf(placement.ShardID(id)) {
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

// errGap: a chain cannot reach a cut, and the shard needs a new base.
var errGap = errors.New("no replica has the log that the archive lacks")

// extend has segments written until a chain reaches a cut, which was made after the chain's last segment.
func (s *Service) extend(ctx context.Context, at address, c *chain, to archive.ShardCut) error {
	if c.Low != to.Low || c.High != to.High || c.Index >= to.Index && !c.Is(to.Mark) {
		c.ended = true // the shard was split or merged, or has gone back
	}
	for !c.ended && c.Index < to.Index {
		servers, leader := s.sources(c.Shard)
		if first := slices.Index(servers, c.shipper); first > 0 {
			servers[0], servers[first] = servers[first], servers[0]
		}
		if leader != "" {
			servers = append(servers, leader)
		}
		var failed error
		from, gap := c.Index, false
		for i := 0; i < len(servers) && c.Index == from; i++ {
			a, err := s.ask(ctx, servers[i], request{Ship: &shipRequest{at, c.Shard, c.Chain, c.Mark, to.Mark}})
			switch {
			case err != nil || a.Shipped == nil:
				failed = cmp.Or(failed, err)
			case a.Shipped.Last.Index > from:
				c.Mark, c.shipper = a.Shipped.Last, servers[i]
			default:
				gap = gap || a.Shipped.Gap
			}
		}
		if c.Index > from {
			continue
		}
		if c.ended = gap && failed == nil; !c.ended {
			return fmt.Errorf("shard %d: %w", c.Shard, cmp.Or(failed, errors.New("no replica has come so far yet")))
		}
	}
	if c.ended {
		return fmt.Errorf("shard %d: %w", c.Shard, errGap)
	}
	return nil
}
