package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/shard"
	"vertebra/consensus"
)

// request is a shard.CallBackup. One member is set.
type request struct {
	Hold *holdRequest `json:"hold,omitempty"`
	// Release is the id of a hold.
	Release uint64       `json:"release,omitempty"`
	Probe   *address     `json:"probe,omitempty"`
	Base    *baseRequest `json:"base,omitempty"`
	Ship    *shipRequest `json:"ship,omitempty"`
	// Fetch requires shard.VersionJournal.
	Fetch *fetchRequest `json:"fetch,omitempty"`
	// Progress asks the leader of the control group how its runs stand.
	Progress bool `json:"progress,omitempty"`
}

// answer has the members that belong to the request, or an error.
type answer struct {
	// Held are the shards that the node leads and holds; after a release, those of them that count.
	Held     []archive.ShardCut `json:"held,omitempty"`
	Base     *baseProgress      `json:"base,omitempty"`
	Shipped  *shipped           `json:"shipped,omitempty"`
	Fetched  *fetched           `json:"fetched,omitempty"`
	Progress *Progress          `json:"progress,omitempty"`
	// Error is in words for an operator.
	Error string `json:"error,omitempty"`
	// Temporary is set if the error is a timeout, so that a later request may succeed.
	Temporary bool `json:"temporary,omitempty"`
}

type holdRequest struct {
	ID uint64 `json:"id"`
	// Archive is where the cut goes, and Keep from which index on it lacks the log of each shard. Of a shard that is not named it
	// needs what is written from now on. Without an archive no log is kept.
	Archive string            `json:"archive,omitempty"`
	Keep    map[uint16]uint64 `json:"keep,omitempty"`
}

// address is a cluster's part of an archive, and an object there that the node which asks has written.
type address struct {
	Archive string `json:"archive"`
	Cluster string `json:"cluster"`
	Probe   string `json:"probe"`
}

// baseRequest asks how the base of a chain stands. Without a chain it begins one, unless the node is writing one already.
type baseRequest struct {
	address
	Job   string `json:"job"`
	Rate  int64  `json:"rate,omitempty"`
	Shard uint16 `json:"shard"`
	Chain string `json:"chain,omitempty"`
	// AtLeast is the log index from which all replicas keep their log: the base must not be older.
	AtLeast uint64 `json:"atLeast,omitempty"`
}

// baseProgress is how a base stands that is being written. An answer without one says that the node is not writing it.
type baseProgress struct {
	// ShardCut is where the base is.
	archive.ShardCut
	// Bytes of Total are read from the shard. Total is 0 until the shard has been measured.
	Bytes, Total uint64
}

// shipRequest asks for one segment: the entries behind After, no further than Through.
type shipRequest struct {
	address
	Shard   uint16         `json:"shard"`
	Chain   string         `json:"chain"`
	After   consensus.Mark `json:"after"`
	Through consensus.Mark `json:"through"`
}

// shipped is the segment that was written. Without one, Gap says that the node will never have these entries.
type shipped struct {
	Last  consensus.Mark `json:"last"`
	Bytes int64          `json:"bytes,omitempty"`
	Gap   bool           `json:"gap,omitempty"`
}

// fetchRequest asks for the entries after After, up to and including Through, unless they exceed Limit bytes.
type fetchRequest struct {
	Shard   uint16         `json:"shard"`
	After   consensus.Mark `json:"after"`
	Through consensus.Mark `json:"through"`
	Limit   int            `json:"limit"`
}

// fetched is the response to a fetchRequest. Segment is empty if the entries exceed the limit.
type fetched struct {
	Segment []byte `json:"segment,omitempty"`
}

// errSilent: the node was not reached, or is not ready.
var errSilent = errors.New("does not answer")

// callPatience bounds a call, which writes a segment at most.
const callPatience = 20 * time.Second

// ask asks a node, which may be this one. Its errors name the node.
func (s *Service) ask(ctx context.Context, server string, q request) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, callPatience)
	defer cancel()
	if server == s.node.Server {
		a = s.answer(ctx, q)
	} else if s.node.Ask(ctx, server, shard.CallBackup, q, &a) != nil {
		return answer{}, fmt.Errorf("%s %w", nodeOf(server), errSilent)
	}
	if a.Error != "" {
		return a, fmt.Errorf("%s: %s", nodeOf(server), a.Error)
	}
	return a, nil
}

// Answer answers a shard.CallBackup.
func (s *Service) Answer(ctx context.Context, body []byte) ([]byte, error) {
	return shard.AnswerJSON(body, func(q request) (answer, error) {
		ctx, cancel := context.WithTimeout(ctx, callPatience)
		defer cancel()
		return s.answer(ctx, q), nil
	})
}

func (s *Service) answer(ctx context.Context, q request) (a answer) {
	var err error
	switch {
	case q.Hold != nil:
		a.Held = s.hold(*q.Hold)
	case q.Release != 0:
		a.Held = s.release(ctx, q.Release)
	case q.Probe != nil:
		_, err = s.reach(ctx, *q.Probe)
	case q.Base != nil:
		a.Base, err = s.base(ctx, *q.Base)
	case q.Ship != nil:
		a.Shipped, err = s.ship(ctx, *q.Ship)
	case q.Fetch != nil:
		a.Fetched, err = s.readFragment(*q.Fetch)
	case q.Progress:
		a.Progress = s.progress()
	default:
		err = shard.ErrPeerCodec
	}
	if err != nil {
		return answer{Error: err.Error(), Temporary: ctx.Err() != nil}
	}
	return a
}

// nodeOf is the id of a server's node.
func nodeOf(server string) string {
	node, _, _ := strings.Cut(server, "@")
	return node
}

// replicas are those that this node holds.
func (s *Service) replicas() map[uint16]shard.Source {
	held := map[uint16]shard.Source{}
	for _, of := range s.node.Shards() {
		if r := of.Held.Load(); r != nil && r.Group() != nil {
			held[uint16(r.ID)] = shard.Source{Replica: r}
		}
	}
	return held
}
