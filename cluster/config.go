package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"time"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/background"
	"vertebra/cluster/control"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// Config is what a node is made from. The zero value of a member that is not
// said to be required is a sensible default.
type Config struct {
	// NodeID names the node in the cluster; required.
	NodeID string
	// DataCentre is where the node stands.
	DataCentre string
	// Dir is the data folder; required.
	Dir string
	// FS is the file system under Dir; nil is the machine's.
	FS storage.FS
	// Beside are folders of Dir that others keep files in, through Disk.
	Beside []string
	// Keys encrypt what is on disk; nil: it is in the clear.
	Keys *sealed.Keyring
	// EncryptExisting lets a folder be opened with Keys that is in the clear: it is
	// encrypted beside everything else.
	EncryptExisting bool
	// Shards is the number of data shards that the cluster is formed with; 0 means 2. The
	// control group is not counted. A node that joins has as many as its cluster.
	Shards int
	// Voters is how many voters a shard has; 0 means 3. ReadingCentres are data centres that
	// hold learners only. Grace is how long a lost node keeps its place; 0 means ten
	// minutes. All three are the cluster's from when it is formed.
	Voters         int
	ReadingCentres []string
	Grace          time.Duration
	// Version is the build that the node runs, for operators.
	Version string
	// knows is the newest cluster version that the node knows; 0 is this build's. Tests have
	// nodes with older builds.
	knows int
	// Queries makes the searches that other nodes send, by index.Query.Name.
	Queries map[string]index.QueryMaker
	// CopyBytesPerSecond limits the bytes that the node processes for snapshot transfers, backups, splits, backfills and
	// scrubbing together. 0 means 32 MiB, and a negative value means no limit.
	CopyBytesPerSecond int64
	// Profiles says which tables are searched, and by what.
	Profiles map[record.Table]*index.Profile
	// Recalled says how what people were given is found.
	Recalled shard.Recalled
	// BulkShare is the part of the cores that background work gets while requests arrive; 0 means a quarter.
	BulkShare float64
	// Cores is the number of cores that the node can use; 0 means GOMAXPROCS.
	Cores int
	// If set, CoreWait returns how long goroutines have waited for a core since its last call. The watchdog uses it to
	// tell busy cores from a slow disk.
	CoreWait func() time.Duration
	// Documents makes the search record of a stored record again, for tables whose profile says that it
	// is made otherwise than by earlier builds (index.Profile.Made). Without one it stays.
	Documents map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error)
	// Backfills are what records still lack that earlier builds wrote.
	Backfills []Backfill
	// Timers says what is done with a record of a table when it comes due; see TimerRule.
	Timers map[record.Table]TimerRule
	// Tasks are the timers of tables that do something outside of the cluster; see TimerTask.
	Tasks map[record.Table]TimerTask
	// TaskKind says of what kind the task of a record is. nil, or a kind without a name, goes by the table.
	TaskKind func(record.Key) TaskKind
	// Outbox delivers events; nil: they stay where they are.
	Outbox *Outbox
	// Follow keeps others current with tables of the control group.
	Follow map[record.Table]Follower
	// Telling is what nodes tell each other beside everything else; nil for nothing.
	Telling *control.Telling
	// Clock is the machine's clock; nil is SystemClock.
	Clock shard.Clock
	// Logger takes the node's log; nil discards it.
	Logger *slog.Logger
	// Tracer makes the spans of what requests do in the cluster, within sampled spans that
	// their contexts carry; nil: none are made.
	Tracer trace.Tracer
	// CacheBytes is what the store keeps in memory of its blocks and, in an eighth of it, of
	// records that are read often; 0 means 1 GiB.
	CacheBytes int64
	// MemTableBytes is the size of one memtable of the state; 0 means 64 MiB.
	MemTableBytes int64
	// DiskFloorBytes is the room on the disk below which the node takes no writes; 0 means a
	// fiftieth of the disk, and a GiB at least.
	DiskFloorBytes uint64
	// ElectionTimeout is how long a group waits for its leader before it elects another; 0
	// means 600 ms.
	ElectionTimeout time.Duration
	// ReadLeases lets replicas answer linearizable reads without asking anybody, once all nodes
	// of a shard have it: reads cost no round trip, and writes wait for every replica that is
	// read. It relies on the rates of clocks; docs/operations.md says how.
	ReadLeases bool
	// AutoLeases has a node without ReadLeases decide by itself: in a cluster of several data centres a replica takes a lease
	// while its reads outweigh the writes of its shard.
	AutoLeases bool
	// Notices says what is wrong with what the node was given, such as its certificates: every node's status has it. It is
	// asked often, from any goroutine; nil: nothing is.
	Notices func() []placement.Problem
	// Network is how the node reaches the others; nil: it stands alone.
	Network *control.Network
	// If set, OnFaultPoint is called between the steps of splits, merges and backups. The simulator injects faults there.
	OnFaultPoint faultpoint.Hook

	shardsAsked int // 0: whatever the folder has

	// limits are the groups'; a test has its logs compacted sooner.
	limits consensus.Limits
	// backupPace is how often cuts are made; 0 is each second. Tests have them sooner.
	backupPace time.Duration
	// pace is what the watchdog calls slow.
	pace shard.PaceRules
	// unsafeSkipLogSync is the bug that the power-loss test plants.
	unsafeSkipLogSync bool
}

const (
	defaultShards = 2
	maxShards     = 1024
	// defaultCacheBytes holds the search records of a few million people. With 256 MiB and
	// 250,000 people half the CPU of a trace went into loading blocks; measured on
	// 2026-11-20.
	defaultCacheBytes = 1 << 30
	// defaultCopyBytesPerSecond leaves most of a disk, a gigabit line and two cores to the
	// clients. Without it a shard was copied as fast as it went, and the p99 of reads rose
	// twentyfold meanwhile (2026-11-20, five nodes on two cores).
	defaultCopyBytesPerSecond = 32 << 20
)

func (c Config) withDefaults() (Config, error) {
	if c.NodeID == "" || c.Dir == "" {
		return c, errors.New("cluster: a node needs an id and a data folder")
	}
	c.shardsAsked = c.Shards
	if c.Shards == 0 {
		c.Shards = defaultShards
	}
	if c.Shards < 1 || c.Shards > maxShards {
		return c, fmt.Errorf("cluster: %d shards: want 1 to %d", c.Shards, maxShards)
	}
	if c.BulkShare == 0 {
		c.BulkShare = background.DefaultShare
	}
	if !(c.BulkShare > 0 && c.BulkShare <= 1) {
		return c, fmt.Errorf("cluster: a share of %v: want more than 0 and at most 1", c.BulkShare)
	}
	c.Cores = cmp.Or(c.Cores, runtime.GOMAXPROCS(0))
	if c.Clock == nil {
		c.Clock = shard.SystemClock{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.CacheBytes == 0 {
		c.CacheBytes = defaultCacheBytes
	}
	if c.CopyBytesPerSecond == 0 {
		c.CopyBytesPerSecond = defaultCopyBytesPerSecond
	}
	if err := errors.Join(c.checkProfiles(), c.jobs().CheckBackfills()); err != nil {
		return c, err
	}
	return c, nil
}

// AsBuild returns the config of a node that acts as a build which knows no newer cluster version, and has other limits for
// its groups. Zero values are this build's. It is for tests outside of this package.
func (c Config) AsBuild(knows int, limits consensus.Limits) Config {
	c.knows, c.limits = knows, limits
	return c
}

// jobs is what of the config the jobs of shards need.
func (c Config) jobs() jobs.Config {
	return jobs.Config{
		Profiles: c.Profiles, Documents: c.Documents, Backfills: c.Backfills, Timers: c.Timers, Tasks: c.Tasks, TaskKind: c.TaskKind, Outbox: c.Outbox,
	}
}

// clusterVersion is the newest that this node's build knows.
func (c Config) clusterVersion() int { return cmp.Or(c.knows, shard.VersionNewest) }

// checkProfiles refuses a profile that would find people by what is due of theirs, and one with a
// composite that no cluster would ever take for complete.
func (c Config) checkProfiles() error {
	for _, profile := range c.Profiles {
		for _, composite := range profile.Composites {
			if composite.Number == record.FieldDue {
				return fmt.Errorf("cluster: profile %s searches the field that timers are kept in", profile.Name)
			}
		}
		if since := jobs.ComposedSince(profile); since > shard.VersionNewest {
			return fmt.Errorf("cluster: profile %s is of cluster version %d, and this build knows %d", profile.Name, since, shard.VersionNewest)
		}
	}
	return nil
}
