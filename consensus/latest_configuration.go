package consensus

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// configuration is the set of servers from a log entry or snapshot. It is immutable.
type configuration struct {
	index    uint64
	servers  []raft.Server
	voters   []raft.Server
	voterIDs []raft.ServerID
	earlier  []raft.ServerID // see Members.EarlierVoters
	self     bool            // this node is a voter
}

// make builds the configuration that follows was. If was is nil, the predecessor is unknown.
func (l *latestConfiguration) make(was *configuration, servers []raft.Server, index uint64) *configuration {
	c := &configuration{index: index, servers: servers}
	if was != nil {
		c.earlier = was.voterIDs
	}
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		c.voters = append(c.voters, s)
		c.voterIDs = append(c.voterIDs, s.ID)
		c.self = c.self || string(s.ID) == l.self
	}
	return c
}

// latestConfiguration tracks the newest configuration in the log, committed or not, which is the one that raft uses for
// quorums. Raft's GetConfiguration is unsuitable, because it always reports index 0 and copies the servers.
type latestConfiguration struct {
	self    string
	current atomic.Pointer[configuration] // nil if there is none

	mu sync.Mutex
	// before takes effect if current is truncated. One predecessor suffices, because a leader starts a change only
	// after the previous one is committed.
	before    *configuration
	truncated bool
}

func (l *latestConfiguration) load() *configuration {
	if c := l.current.Load(); c != nil {
		return c
	}
	return &configuration{}
}

// appended observes a newly stored entry.
func (l *latestConfiguration) appended(entry *raft.Log) {
	if entry.Type != raft.LogConfiguration {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.take(entry, l.current.Load())
}

// read observes an entry read from disk. At startup raft reads every entry after the snapshot, so no separate scan is
// needed. Reads after the first truncation are ignored, because the entry may already be gone.
func (l *latestConfiguration) read(entry *raft.Log) {
	if entry.Type != raft.LogConfiguration {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.truncated {
		l.take(entry, nil)
	}
}

// take records a configuration entry. Entries may arrive out of order, because raft reads the last one first at
// startup. The predecessor is then unknown, and nil.
func (l *latestConfiguration) take(entry *raft.Log, predecessor *configuration) {
	now := l.current.Load()
	switch {
	case now == nil || entry.Index > now.index:
		l.before = now
		l.current.Store(l.make(predecessor, raft.DecodeConfiguration(entry.Data).Servers, entry.Index))
	case entry.Index < now.index && (l.before == nil || entry.Index > l.before.index):
		l.before = l.make(nil, raft.DecodeConfiguration(entry.Data).Servers, entry.Index)
	}
}

// truncate discards a configuration at or above from.
func (l *latestConfiguration) truncate(from uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.truncated = true
	if now := l.current.Load(); now != nil && now.index >= from {
		l.current.Store(l.before)
		l.before = nil
	}
}

// snapshot records a snapshot's configuration. It is committed, so it overrides any conflicting entry at or below the
// snapshot's index.
func (l *latestConfiguration) snapshot(meta raft.SnapshotMeta) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.current.Load()
	committed := now
	if now == nil || now.index != meta.ConfigurationIndex {
		committed = l.make(nil, meta.Configuration.Servers, meta.ConfigurationIndex)
	}
	if now != nil && now.index > meta.Index {
		l.before = committed
		return
	}
	l.current.Store(committed)
	l.before = nil
}
