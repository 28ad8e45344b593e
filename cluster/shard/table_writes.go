package shard

import (
	"context"
	"encoding/binary"
	"sync"

	"vertebra/storage"
	"vertebra/storage/record"
)

// tableWrites remembers when each table of the control group was last written. With that, a fresh replica can confirm
// that a stale one has all of some tables, which is how a reader of a node's own state goes around a cut link.
type tableWrites struct {
	mu sync.Mutex
	// last holds the newest write of each table after the log index since, and up to through.
	last           map[record.Table]uint64
	since, through uint64
}

// note records a batch that was applied to the state at the index before.
func (w *tableWrites) note(before uint64, batch []storage.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == nil || before != w.through { // the state has come from the disk or a snapshot
		w.last, w.since = map[record.Table]uint64{}, before
	}
	for _, entry := range batch {
		for _, command := range entry.Commands {
			switch command.Kind {
			case record.KindMutation, record.KindMarker, record.KindCollect:
			default:
				w.since = entry.Index
			}
			for _, write := range command.Mutation.Writes {
				w.last[write.Key.Table] = entry.Index
			}
			for _, added := range command.Mutation.Appends {
				w.last[added.Key.Table] = entry.Index
			}
		}
		w.through = entry.Index
	}
}

// sameSince returns a log index from which the tables have not changed, up to the index at.
func (w *tableWrites) sameSince(at uint64, tables []record.Table) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at > w.through {
		return at
	}
	since := w.since
	for _, table := range tables {
		since = max(since, w.last[table])
	}
	return min(since, at)
}

// viewConfirmedBy opens a local view of the control group, if a server confirms that it is current for the tables.
func (s *Shard) viewConfirmedBy(ctx context.Context, server string, tables []record.Table) (*View, error) {
	req := binary.AppendUvarint(nil, uint64(s.ID))
	for _, table := range tables {
		req = append(req, byte(table))
	}
	resp, err := s.Host.CallAt(ctx, server, CallTables, req)
	if err != nil {
		return nil, err
	}
	since, size := binary.Uvarint(resp)
	if size <= 0 {
		return nil, ErrPeerCodec
	}
	r := s.openReplica()
	if r == nil || r.LacksState() || !hasMetLeader(r) || r.Visible.Load() < since {
		return nil, ErrNoReplica
	}
	return r.View(ctx)
}

// HandleTables handles CallTables, whose request has a byte for each table.
func (s *Shard) HandleTables(ctx context.Context, body []byte) ([]byte, error) {
	r := s.Serving()
	if r == nil {
		return nil, ErrNoReplica
	}
	view, err := r.viewAs(ctx, Freshness{patience: waitUnlessStranded}, record.ControlPrefix)
	if err != nil {
		return nil, r.NoReplicaIfClosed(AsNoReplica(err))
	}
	defer view.Close()
	tables := make([]record.Table, len(body))
	for i, table := range body {
		tables[i] = record.Table(table)
	}
	return binary.AppendUvarint(nil, r.feed.tables.sameSince(view.Place.Index, tables)), nil
}
