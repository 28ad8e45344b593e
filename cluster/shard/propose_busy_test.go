package shard

import (
	"context"
	"errors"
	"testing"

	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// busyPeers rejects every call.
type busyPeers struct{ Peers }

func (busyPeers) CallUnless(context.Context, string, byte, []byte, func() bool) ([]byte, error) {
	return nil, transport.ErrPeerBusy
}

func TestBusyLeaderIsNotTakenForALostOne(t *testing.T) {
	s := &Shard{ID: 1, Host: &Host{Peers: busyPeers{}}}
	command := record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: "a"}}
	if _, err := s.proposeRemote(t.Context(), "n1", command, 0); !errors.Is(err, ErrOverloaded) {
		t.Errorf("one command: %v", err)
	}
	if err := s.proposeAllRemote(t.Context(), "n1", []record.Command{command})[0].err; !errors.Is(err, ErrOverloaded) {
		t.Errorf("a batch: %v", err)
	}
}
