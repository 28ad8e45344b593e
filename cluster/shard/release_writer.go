package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/readtrace"
	"vertebra/cluster/versions"
)

// memberTimeout is how long a writer's node waits for the member to show a released entry, before it asks the leader.
const memberTimeout = 100 * time.Millisecond

// nearMember returns the member to which a leader may release this node's writes, or "" if there is none. Within the
// leader's own data centre a release would save no time. Nor would it to a neighbour that this node's reads go around,
// which would probably keep the writer waiting for memberTimeout.
func (s *Shard) nearMember(leader string) string {
	h := s.Host
	if h.Places.Version() < versions.Release11 || !h.isFar(leader) {
		return ""
	}
	if s.Serving() != nil {
		return h.Server
	}
	now := h.Clock.Base.Now()
	for _, replica := range s.RecentReplicas(now, false) {
		_, detoured := h.Detoured()[replica.Server]
		if replica.SameCentre && !detoured && !h.Chooser.HasLost(replica.Server, now) {
			return replica.Server
		}
	}
	return ""
}

// awaitMember waits until an entry that the leader has released to a member is visible, there or at the leader. Until
// then a read at that member could miss it, so the write must not be acknowledged.
func (s *Shard) awaitMember(ctx context.Context, member string, index uint64) error {
	if s.askMember(ctx, member, index) == nil {
		return nil
	}
	// The barrier of this leader waits for the release, and that of a later one for its marker.
	_, err := s.VisibleNow(ctx)
	if errors.Is(err, base.ErrMoved) {
		return nil // a shard is absorbed only after its whole log has become visible
	}
	if err != nil {
		return fmt.Errorf("%w: the write is not visible yet: %v", base.ErrOutcomeUnknown, err)
	}
	return nil
}

// askMember returns nil if a member shows an index within memberTimeout.
func (s *Shard) askMember(ctx context.Context, member string, index uint64) error {
	if member == s.Host.Server {
		return s.awaitShown(ctx, index)
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	req := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(s.ID)), index)
	_, err := s.Host.CallAt(ctx, member, rpc.CallShown, req)
	return err
}

// awaitShown returns nil if the local replica shows an index within memberTimeout.
func (s *Shard) awaitShown(ctx context.Context, index uint64) error {
	r := s.Running()
	if r == nil {
		return base.ErrNoReplica
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	if r.awaitVisible(ctx, index, readtrace.LeaseHolders) != nil {
		return base.ErrNoReplica
	}
	return nil
}

// HandleShown handles CallShown.
func (s *Shard) HandleShown(ctx context.Context, body []byte) ([]byte, error) {
	index, size := binary.Uvarint(body)
	if size <= 0 {
		return nil, rpc.ErrPeerCodec
	}
	return rpc.EncodeResponse(nil, s.awaitShown(ctx, index))
}
