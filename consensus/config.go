package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

// Log stores one group's entries and stable values. Append and DeleteRange are never called concurrently with each
// other; the other methods may be called at any time. Unless noted otherwise, a write is durable when it returns nil.
type Log interface {
	// Append writes entries at consecutive indexes from first with one sync, overwriting any existing ones. It must not
	// retain entries.
	Append(first uint64, entries [][]byte) error
	// Get returns a copy of the entry at index, or nil if there is none.
	Get(index uint64) ([]byte, error)
	// Bounds returns the lowest and the highest index present, 0 and 0 when empty.
	Bounds() (first, last uint64, err error)
	// DeleteRange deletes the entries from first to last inclusive.
	DeleteRange(first, last uint64) error
	// FreeDeleted returns the disk space of deleted entries, if they still take at least leastBytes. It may be slow.
	FreeDeleted(ctx context.Context, leastBytes uint64) error
	// SetStable stores a value. Keys without a slash must survive the replica's removal; see SaveElectionState.
	SetStable(key string, value []byte) error
	// SetStables stores several values atomically.
	SetStables(values map[string][]byte) error
	// SetStableNoSync is like SetStable, but the value need not be durable until the next synced write.
	SetStableNoSync(key string, value []byte) error
	// Stable returns a copy of a value, or nil if it was never set.
	Stable(key string) ([]byte, error)
}

// Entry is a committed log entry with its payloads in order. An entry with no payloads is a new leader's marker, and
// only advances the applied index.
//
// The Payloads slice is reused after Apply returns. The payloads themselves may be retained, but are shared with the
// log cache and must not be modified.
type Entry struct {
	Index, Term uint64
	Payloads    [][]byte
}

// StateMachine applies committed entries. Apply, SnapshotMeta and Restore are called from one goroutine, possibly
// before Open returns. Flush may run concurrently with Apply.
type StateMachine interface {
	// Apply applies entries in log order, each once, and returns one result for each
	// payload of each entry. An error stops the group: nothing is applied after it.
	Apply(entries []Entry) ([][]any, error)
	// AppliedIndex returns the index of the last applied entry, or after a restart the last that survived. Entries at
	// or below it are never applied again.
	AppliedIndex() uint64
	// AppliedTerm returns the term of that entry. It is not called concurrently with Apply.
	AppliedTerm() uint64
	// Flush makes everything applied before the call durable.
	Flush() error
	// SnapshotMeta describes the present state to another node, in at most 1 MiB. The
	// state itself never goes through raft.
	SnapshotMeta() ([]byte, error)
	// Restore durably replaces the state with the one that meta describes, or a later committed state, and updates
	// AppliedIndex to match. On failure it must leave the state unchanged, unless the error wraps ErrFailed. That stops
	// the group, and the machine may then complete the restore when it is opened again.
	//
	// Restore may wait indefinitely for other nodes, and blocks raft while it does. Open also calls it to finish an
	// interrupted restore, before there is a Group to close. The owner must therefore be able to make Restore fail, and
	// must do so before waiting for Open or Close to return.
	Restore(meta []byte) error
}

// TermPeers asks other nodes which term they are in.
type TermPeers interface {
	// CurrentTerm returns the group's term on another node. The node must read it after the call began, since an
	// earlier reading cannot confirm leadership. It is called concurrently, and must return promptly when ctx is done.
	CurrentTerm(ctx context.Context, group uint32, id, address string) (uint64, error)
}

// Clock is this package's source of time. Raft's own timers always use package time.
type Clock interface {
	Now() time.Time
	// After is time.After.
	After(d time.Duration) <-chan time.Time
}

type systemClock struct{}

func (systemClock) Now() time.Time                         { return time.Now() }
func (systemClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// LogHooks are optional callbacks for changes to the local log, sufficient to track the entries that are stored but not
// applied. They are called in order on raft's goroutines, and must not block or call the group.
type LogHooks struct {
	// OnOpen is called first, with the index of the newest command in the state or the log. That command may be
	// uncommitted.
	OnOpen func(last uint64)
	// OnStore is called for each command before it is stored, and therefore before it is acknowledged. If storing it
	// fails, the group stops. The hook may keep data, which [EntryPayloads] decodes, but must not modify it.
	OnStore func(index uint64, footprint Footprint, data []byte)
	// OnTruncate is called before a conflicting suffix is deleted. The entries at or above from will never be
	// committed.
	OnTruncate func(from uint64)
	// OnCompact is called after a prefix that is durably applied has been deleted.
	OnCompact func(to uint64)
}

// Observers are optional callbacks for metrics. They must not block.
type Observers struct {
	// Fsync reports the duration of a synced append.
	Fsync func(d time.Duration, entries, bytes int)
	// Apply reports the duration of a call to StateMachine.Apply.
	Apply func(d time.Duration, entries, payloads int)
	// Batch reports the size of a proposed entry and the time until its result.
	Batch func(d time.Duration, payloads, bytes int)
	// Confirm reports the duration and result of a round of leadership confirmation.
	Confirm func(d time.Duration, proved bool)
	// Elected reports that this node has won an election.
	Elected func()
}

// Limits bounds a group's resource use. A zero field selects the default shown in its comment.
type Limits struct {
	BatchPayloads   int           // payloads in one entry; 256
	EntryBytes      int           // bytes of one entry; 1 MiB
	QueuePayloads   int           // proposals waiting; 8192
	QueueBytes      int           // bytes of proposals waiting; 64 MiB
	AppendEntries   int           // entries in one message to a follower and in one Apply; 64
	CacheEntries    int           // recent entries kept in memory; 1024
	CacheBytes      int           // size of that cache; 8 MiB
	NodeCacheBytes  int           // if set, the size of those caches in all groups of a node; see Config.NodeGroups
	NodeLogBytes    uint64        // if set, the size of the logs of all groups of a node; see Config.NodeGroups
	SnapshotEntries uint64        // entries after which the log is compacted; 16384
	SnapshotBytes   uint64        // bytes after which the log is compacted; 256 MiB
	TrailingEntries uint64        // entries kept for slow followers after compaction; 4096
	TrailingBytes   uint64        // their size; 64 MiB
	RetainedEntries uint64        // most entries retained for KeepFrom or KeepForArchive; 262144
	RetainedBytes   uint64        // their size; 512 MiB
	UnappliedBytes  int           // a follower's unapplied entries in memory, plus one batch; 16 MiB
	ConfirmRounds   int           // leadership confirmation rounds in flight; 2
	TransferWait    time.Duration // how long a proposal waits for a transfer of leadership to end; 2 s
	RetryAfter      time.Duration // delay suggested by OverloadedError; 1 s
}

// The default and the smallest size of a group's cache of recent entries.
const (
	defaultCacheBytes = 8 << 20
	minCacheBytes     = 128 << 10
)

// The default and the smallest values of Limits.SnapshotBytes and TrailingBytes. Each compaction of a log flushes the
// state of all groups, so a smaller log would cost more disk writes than the space is worth.
const (
	defaultSnapshotBytes, minSnapshotBytes = 256 << 20, 16 << 20
	defaultTrailingBytes, minTrailingBytes = 64 << 20, 8 << 20
)

// forGroups returns the limits for one of n groups that share NodeCacheBytes and NodeLogBytes.
func (l Limits) forGroups(n int) Limits {
	if l.NodeCacheBytes > 0 {
		setDefault(&l.CacheBytes, min(max(l.NodeCacheBytes/max(n, 1), minCacheBytes), defaultCacheBytes))
	}
	share := l.NodeLogBytes / uint64(max(n, 1))
	if l.NodeLogBytes > 0 {
		setDefault(&l.SnapshotBytes, min(max(share/2, minSnapshotBytes), defaultSnapshotBytes))
		setDefault(&l.TrailingBytes, min(max(share/2, minTrailingBytes), defaultTrailingBytes))
	}
	setDefault(&l.CacheBytes, defaultCacheBytes)
	setDefault(&l.SnapshotBytes, defaultSnapshotBytes)
	setDefault(&l.TrailingBytes, defaultTrailingBytes)
	return l
}

// sharedLimits returns the limits with the group's current share of the node's budgets. CacheBytes, SnapshotBytes and
// TrailingBytes get their defaults only here.
func (c *Config) sharedLimits() Limits {
	if c.NodeGroups == nil {
		return c.Limits.forGroups(1)
	}
	return c.Limits.forGroups(c.NodeGroups())
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Config configures a [Group].
type Config struct {
	// Group is the group's number, the same on all nodes.
	Group uint32
	// ServerID is this node's permanent identity, and Address is its advertised address.
	ServerID, Address string

	Log     Log
	Machine StateMachine
	// Transport carries raft's messages. It is closed with the group, so a shared transport must give each group its
	// own handle. If it is nil, the node runs standalone and becomes leader immediately.
	//
	// When raft rejects a snapshot with raft.ErrNothingNewToSnapshot, the transport must report success to the leader,
	// which would otherwise resend it forever.
	//
	// The transport must also cap an append's commit index at its last entry, or at PrevLogEntry if it is empty. Raft
	// may send a higher one, which the follower would apply to its own, possibly conflicting, entries.
	Transport raft.Transport
	// Bootstrap lists the initial servers of a new group, and must be the same on all of them. It is ignored if a log
	// exists. If it is nil, the replica waits for a leader to add it.
	Bootstrap []raft.Server
	// Peers is needed as soon as there is more than one voter.
	Peers TermPeers

	// ElectionTimeout (default 600 ms) limits a candidacy and a round of leadership confirmation. A follower starts an
	// election after one to two times HeartbeatTimeout (default ElectionTimeout) without contact. A leader steps down
	// after HeartbeatTimeout without a majority, which is the longest that raft allows. An idle leader sends its commit
	// index after CommitTimeout (default 500 ms); see also transport.Group.Nudge.
	ElectionTimeout, HeartbeatTimeout, CommitTimeout time.Duration

	// OnAppended is called when the log is durable through an entry. The rules for LogHooks apply.
	OnAppended func(index, term uint64)
	// KeepFrom, if set, is called at each compaction. It returns the lowest index needed by a lagging member, or 0.
	// The log is retained from there, within Limits.RetainedEntries and RetainedBytes. It must not block or modify the
	// group.
	KeepFrom func() uint64
	// KeepForArchive is like KeepFrom, for entries not yet copied to the backup archive. The limits apply to each
	// separately.
	KeepForArchive func() uint64
	// KeepForAbsent is like KeepFrom, for a member that is away or catching up. No limit applies, so it must bound its own
	// result. KeepForCopy is always called first. Both are called again every few seconds while the log is retained.
	KeepForAbsent func() uint64
	// KeepForCopy, if set, reports whether a member is receiving a copy, in which case no snapshot is taken. No limit
	// applies, so it must return false once the disk is short of space. It may wait briefly for other nodes. It is called
	// before each compaction, and every few seconds while it holds one back.
	KeepForCopy func(context.Context) bool
	// NodeGroups, if set, returns the number of groups that now share Limits.NodeCacheBytes and NodeLogBytes. It is
	// called for each append, and must not block.
	NodeGroups func() int
	// If set, ShortestRTT returns the shortest recent round trip to a server, or false if that is unknown. It lets the
	// leader distinguish CPU load from network latency. It must not block.
	ShortestRTT func(raft.ServerID) (time.Duration, bool)
	// InitialState, if set, declares that the state cannot be built from the log alone. An empty state machine is
	// restored from this metadata before it receives any entry.
	InitialState []byte
	// OnLeadership is called with true when this node has established its term, before
	// any ConfirmLeadership in that term returns, and with false when that has ended. It is
	// called from one goroutine, in order; no term is established while it runs.
	OnLeadership func(leader bool, term uint64)
	// OnFailure is called once if the group stops itself, on a goroutine of its own; it
	// may call Close. The error wraps ErrFailed.
	OnFailure func(err error)

	LogHooks  LogHooks
	Limits    Limits
	Observers Observers
	Clock     Clock        // if nil, the system clock
	Logger    *slog.Logger // if nil, nothing is logged
}

func (c Config) withDefaults() Config {
	l := &c.Limits
	setDefault(&l.BatchPayloads, 256)
	setDefault(&l.EntryBytes, 1<<20)
	setDefault(&l.QueuePayloads, 8192)
	setDefault(&l.QueueBytes, 64<<20)
	setDefault(&l.AppendEntries, 64)
	setDefault(&l.CacheEntries, 1024)
	setDefault(&l.SnapshotEntries, 16384)
	setDefault(&l.TrailingEntries, 4096)
	setDefault(&l.RetainedEntries, 1<<18)
	setDefault(&l.RetainedBytes, 512<<20)
	setDefault(&l.UnappliedBytes, 16<<20)
	setDefault(&l.ConfirmRounds, 2)
	setDefault(&l.TransferWait, 2*time.Second)
	setDefault(&l.RetryAfter, time.Second)
	setDefault(&c.ElectionTimeout, max(600*time.Millisecond, c.HeartbeatTimeout))
	setDefault(&c.HeartbeatTimeout, c.ElectionTimeout)
	setDefault(&c.CommitTimeout, 500*time.Millisecond)
	if c.Clock == nil {
		c.Clock = systemClock{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Logger = c.Logger.With("group", c.Group)
	return c
}

func (c Config) validate() error {
	switch {
	case c.Log == nil:
		return errors.New("consensus: config without a Log")
	case c.Machine == nil:
		return errors.New("consensus: config without a Machine")
	case c.ServerID == "" || c.Address == "":
		return errors.New("consensus: config without a ServerID or an Address")
	case c.Limits.BatchPayloads < 1 || c.Limits.BatchPayloads > maxPayloads:
		return fmt.Errorf("consensus: PackPayloads must be 1 to %d", maxPayloads)
	}
	return nil
}

// raftConfig returns raft's configuration. Two options must stay off. RestoreCommittedLogs deadlocks NewRaft when the
// committed entries overflow its channel to the state machine. With BatchApplyCh, futures still in the channel at
// shutdown never complete and leak the whole group; raft batches blocked senders even without it.
func (c Config) raftConfig() *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.ServerID)
	r.HeartbeatTimeout = c.HeartbeatTimeout
	r.ElectionTimeout = c.ElectionTimeout
	r.LeaderLeaseTimeout = c.HeartbeatTimeout
	r.CommitTimeout = c.CommitTimeout
	r.MaxAppendEntries = c.Limits.AppendEntries
	r.NoSnapshotRestoreOnStart = true
	r.NoLegacyTelemetry = true
	// The owner closes a removed replica.
	r.ShutdownOnRemove = false
	// The group decides itself when to compact (log_compaction.go): raft counts entries
	// only, and an entry may be 20 bytes or a mebibyte.
	r.SnapshotThreshold = 1 << 62
	r.SnapshotInterval = time.Hour
	r.TrailingLogs = c.Limits.TrailingEntries
	return r
}
