package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus"
)

// request is the body of a shard.CallBackup. Exactly one field is set.
type request struct {
	Hold *holdRequest `json:"hold,omitempty"`
	// Release is the ID of the hold to end.
	Release uint64        `json:"release,omitempty"`
	Probe   *address      `json:"probe,omitempty"`
	Base    *baseRequest  `json:"base,omitempty"`
	Ship    *shipRequest  `json:"ship,omitempty"`
	Fetch   *fetchRequest `json:"fetch,omitempty"`
	// Progress asks the leader of the control group for the status of its runs.
	Progress bool `json:"progress,omitempty"`
}

// response is the response to a request. It has the matching field set, or an error.
type response struct {
	// Held lists the shards that the node leads and is holding. After a release, it lists those whose hold was valid.
	Held     []archive.ShardCut `json:"held,omitempty"`
	Base     *baseProgress      `json:"base,omitempty"`
	Shipped  *shipped           `json:"shipped,omitempty"`
	Fetched  *fetched           `json:"fetched,omitempty"`
	Progress *Progress          `json:"progress,omitempty"`
	// Error is a message for the operator.
	Error string `json:"error,omitempty"`
	// Temporary is set if the error is a timeout, so that a later request may succeed.
	Temporary bool `json:"temporary,omitempty"`
}

type holdRequest struct {
	ID uint64 `json:"id"`
	// If Archive is set, replicas keep their logs for it: from the index in Keep, or from now on for a shard that Keep
	// omits.
	Archive string            `json:"archive,omitempty"`
	Keep    map[uint16]uint64 `json:"keep,omitempty"`
}

// address identifies a cluster's part of an archive. Probe names an object there that the requesting node wrote.
type address struct {
	Archive string `json:"archive"`
	Cluster string `json:"cluster"`
	Probe   string `json:"probe"`
}

// baseRequest polls the progress of a chain's base. If Chain is empty it starts a base, unless the node is already
// writing one.
type baseRequest struct {
	address
	Job   string `json:"job"`
	Rate  int64  `json:"rate,omitempty"`
	Shard uint16 `json:"shard"`
	Chain string `json:"chain,omitempty"`
	// AtLeast is the index from which all replicas keep their logs. The base must not be older.
	AtLeast uint64 `json:"atLeast,omitempty"`
}

// baseProgress describes a base that is being written. A response without one means that the node is not writing it.
type baseProgress struct {
	// ShardCut has the chain's name and the log position of the snapshot.
	archive.ShardCut
	// Bytes have been read from the shard.
	Bytes uint64
}

// shipRequest asks a node to write one segment, with the entries after After and up to Through at most.
type shipRequest struct {
	address
	Shard   uint16            `json:"shard"`
	Chain   string            `json:"chain"`
	After   consensus.EntryID `json:"after"`
	Through consensus.EntryID `json:"through"`
}

// shipped describes the segment that was written. If there is none, Gap means that the node can never write it.
type shipped struct {
	Last  consensus.EntryID `json:"last"`
	Bytes int64             `json:"bytes,omitempty"`
	Gap   bool              `json:"gap,omitempty"`
}

// fetchRequest asks for the entries after After, up to and including Through, unless they exceed Limit bytes.
type fetchRequest struct {
	Shard   uint16            `json:"shard"`
	After   consensus.EntryID `json:"after"`
	Through consensus.EntryID `json:"through"`
	Limit   int               `json:"limit"`
}

// fetched is the response to a fetchRequest. Segment is empty if the entries exceed the limit.
type fetched struct {
	Segment []byte `json:"segment,omitempty"`
}

// errUnreachable means that a node is unreachable or not ready.
var errUnreachable = errors.New("does not respond")

// callTimeout is the timeout of a request, which writes at most one segment.
const callTimeout = 20 * time.Second

// send sends a request to a node, which may be this one. Its errors name the node.
func (s *Service) send(ctx context.Context, server string, req request) (resp response, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if server == s.host.Server {
		resp = s.handle(ctx, req)
	} else if s.host.CallJSON(ctx, server, rpc.CallBackup, req, &resp) != nil {
		return response{}, fmt.Errorf("%s %w", nodeOf(server), errUnreachable)
	}
	if resp.Error != "" {
		return resp, fmt.Errorf("%s: %s", nodeOf(server), resp.Error)
	}
	return resp, nil
}

// Handle handles a shard.CallBackup.
func (s *Service) Handle(ctx context.Context, body []byte) ([]byte, error) {
	return rpc.HandleJSON(body, func(req request) (response, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return s.handle(ctx, req), nil
	})
}

func (s *Service) handle(ctx context.Context, req request) (resp response) {
	var err error
	switch {
	case req.Hold != nil:
		resp.Held = s.source.hold(*req.Hold)
	case req.Release != 0:
		resp.Held = s.source.release(ctx, req.Release)
	case req.Probe != nil:
		_, err = s.source.reach(ctx, *req.Probe)
	case req.Base != nil:
		resp.Base, err = s.source.base(ctx, *req.Base)
	case req.Ship != nil:
		resp.Shipped, err = s.source.ship(ctx, *req.Ship)
	case req.Fetch != nil:
		resp.Fetched, err = s.source.readFragment(*req.Fetch)
	case req.Progress:
		resp.Progress = s.progress()
	default:
		err = rpc.ErrPeerCodec
	}
	if err != nil {
		return response{Error: err.Error(), Temporary: ctx.Err() != nil}
	}
	return resp
}

// nodeOf returns the node ID in a server name.
func nodeOf(server string) string {
	node, _, _ := strings.Cut(server, "@")
	return node
}

// replicas returns this node's open replicas.
func (s *Service) replicas() map[uint16]*shard.Replica {
	held := map[uint16]*shard.Replica{}
	for _, of := range s.router.Shards() {
		if r := of.Local(); r != nil && r.Group() != nil {
			held[uint16(r.ID)] = r
		}
	}
	return held
}
