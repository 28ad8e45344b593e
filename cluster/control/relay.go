package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// isRelayable reports whether an RPC may go through a third node. The exceptions measure the link itself, or depend on
// the caller's identity. Raft's messages are never relayed; leadership moves instead.
func isRelayable(kind byte) bool {
	switch kind {
	case rpc.CallVisible, rpc.CallClock, rpc.CallRelay, rpc.CallSilence, rpc.CallPromise, rpc.CallHolders:
		return false
	}
	return true
}

// relay sends an RPC to a server through another. As for a direct call, transport.ErrPeerDown and transport.ErrPeerBusy
// guarantee that the server did not receive it.
func (w *Connections) relay(
	ctx context.Context, via, server string, kind byte, body []byte, elsewhere func() bool,
) ([]byte, error) {
	req := append(record.AppendBytes([]byte{kind}, server), body...)
	resp, err := w.Transport.CallWithFailover(ctx, raft.ServerID(via), rpc.CallRelay, req, elsewhere)
	switch {
	case errors.Is(err, transport.ErrTooLarge):
		return nil, transport.ErrPeerDown
	case err != nil:
		return nil, err
	case len(resp) > 0 && rpc.Status(resp[0]) == rpc.StatusOK:
		return resp[1:], nil
	case len(resp) > 0 && rpc.Status(resp[0]) == rpc.StatusUnavailable:
		return nil, transport.ErrPeerDown
	}
	return nil, transport.ErrPeerLost
}

// handleRelay handles shard.CallRelay. It forwards over a direct link only, so a request cannot loop.
func (w *Connections) handleRelay(ctx context.Context, req []byte) ([]byte, error) {
	if len(req) == 0 || !isRelayable(req[0]) {
		return nil, base.ErrUnavailable
	}
	d := record.Decoder{Rest: req[1:]}
	server := raft.ServerID(d.Bytes())
	if d.Bad {
		return nil, base.ErrUnavailable
	}
	resp, err := w.Transport.CallWithFailover(ctx, server, req[0], d.Rest, failoverOf(req[0]))
	switch {
	case errors.Is(err, transport.ErrPeerDown), errors.Is(err, transport.ErrPeerBusy):
		return nil, base.ErrUnavailable
	case err != nil:
		return nil, base.ErrOutcomeUnknown
	}
	return resp, nil
}

// relayJSON is like shard.Host.CallJSON for an RPC without arguments, but goes through another server.
func (w *Connections) relayJSON(ctx context.Context, via, server string, kind byte, into any) error {
	resp, err := w.relay(ctx, via, server, kind, []byte("{}"), anywhere)
	if err != nil {
		return err
	}
	if len(resp) == 0 || rpc.Status(resp[0]) != rpc.StatusOK {
		return fmt.Errorf("%w: %s", base.ErrUnavailable, server)
	}
	return json.Unmarshal(resp[1:], into)
}
