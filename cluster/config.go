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
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/control"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/health"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/versions"
	"vertebra/consensus"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// Config configures a node. Fields are optional unless marked as required.
type Config struct {
	// NodeID names the node in the cluster; required.
	NodeID string
	// DataCentre is the node's data centre.
	DataCentre string
	// Dir is the data directory; required.
	Dir string
	// FS is the file system that holds Dir. If nil, the operating system's is used.
	FS storage.FS
	// If set, WrapArchive wraps the store of each backup archive. Tests use it to inject faults.
	WrapArchive func(location string, s archive.Store) archive.Store
	// ExtraDirs lists subdirectories of Dir in which other packages store files through [Node.Disk].
	ExtraDirs []string
	// If set, Keys encrypts the data on disk.
	Keys *sealed.Keyring
	// EncryptExisting allows an unencrypted directory to be opened with Keys. It is then encrypted in the background.
	EncryptExisting bool
	// Shards is the number of data shards at bootstrap, excluding the control group; 0 means 2. A joining node uses the
	// cluster's value.
	Shards int
	// Voters is the number of voters per shard; 0 means 3. ReadingCentres lists data centres that hold only learners.
	// Grace is how long an unreachable node keeps its replicas; 0 means ten minutes. All three apply only at bootstrap.
	Voters         int
	ReadingCentres []string
	Grace          time.Duration
	// Version identifies the binary in the cluster status.
	Version string
	// HoldVersion keeps the cluster version from rising until [Versions] finalises the upgrade.
	HoldVersion bool
	// If set, MaxVersion overrides the newest supported cluster version, so that tests can simulate the previous release.
	MaxVersion int
	// Queries maps an index.Query.Name to the function that reconstructs a query sent by another node.
	Queries map[string]index.QueryMaker
	// CopyBytesPerSecond limits the bytes that the node processes for snapshot transfers, backups, splits, backfills and
	// scrubbing together. A negative value means no limit. With 0, transfers use what links, disks and cores can spare, and
	// the rest has 32 MiB.
	CopyBytesPerSecond int64
	// Profiles holds the search profile of each searchable table.
	Profiles map[record.Table]*index.Profile
	// RecallIndex configures the recall index, which finds the patients that received a product.
	RecallIndex candidates.RecallIndexing
	// BulkShare is the part of the cores that background work gets while requests arrive; 0 means 0.35.
	BulkShare float64
	// Cores is the number of cores that the node can use; 0 means GOMAXPROCS.
	Cores int
	// If set, CoreWait returns a function that reports how long goroutines have waited for a core since its last
	// call. The node uses that to tell busy cores from a slow disk, and to admit the writes that other nodes forward.
	CoreWait func() func() time.Duration
	// If set, CoresAreBusy reports whether the machine has had no cores to spare since its last call. The node then sends
	// copies more slowly while requests arrive. One goroutine calls it, at most once a second.
	CoresAreBusy func() bool
	// Documents holds the functions that rebuild a table's search records when their format has changed since an
	// earlier release (index.Profile.DocumentVersion). A table without a function keeps its search records.
	Documents map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error)
	// Backfills lists the migrations that complete records written by earlier releases.
	Backfills []Backfill
	// Timers holds the rule that runs when a record of each table comes due; see [jobapi.TimerFunc].
	Timers map[record.Table]jobapi.TimerFunc
	// Tasks holds the timers that have effects outside the cluster; see [jobapi.TimerTask].
	Tasks map[record.Table]jobapi.TimerTask
	// TaskKind classifies a record's task. If it is nil or returns an unnamed kind, tasks are classified by table.
	TaskKind func(record.Key) jobapi.TaskKind
	// TaskWork holds the kind of background work of each table whose tasks compute. Other tasks never wait for a core.
	TaskWork map[record.Table]background.Kind
	// Queues lists the tables whose entries count as a backlog.
	Queues []Queue
	// Outbox delivers events. If nil, events stay queued.
	Outbox *jobapi.Outbox
	// Follow holds the observers of changes to control group tables.
	Follow map[record.Table]jobapi.TableCache
	// If set, Exchange is state that nodes exchange periodically, such as quota counts.
	Exchange *control.PeriodicExchange
	// Clock is the time source. If nil, the system clock is used.
	Clock shard.Clock
	// Logger receives the node's log. If nil, the log is discarded.
	Logger *slog.Logger
	// If set, Tracer creates child spans for requests whose context has a sampled span.
	Tracer trace.Tracer
	// CacheBytes is the size of the store's cache, of which an eighth holds hot records; 0 means 1 GiB.
	CacheBytes int64
	// MemTableBytes is the size of one memtable of the state; 0 means 64 MiB.
	MemTableBytes int64
	// DiskFloorBytes is the free space below which the node rejects writes; 0 means 2% of the disk, but at least 1 GiB.
	DiskFloorBytes uint64
	// ElectionTimeout is how long a group waits for its leader before it elects another; 0
	// means 600 ms.
	ElectionTimeout time.Duration
	// ReadLeases lets replicas serve linearizable reads locally, once it is enabled on all of a shard's nodes. Reads
	// then need no round trip, but writes wait for every lease holder. It assumes bounded clock drift; see
	// docs/operations/cluster.md.
	ReadLeases bool
	// Machine describes how the node can notice that a hypervisor has paused it. The zero value means that there is none.
	Machine Machine
	// DeclineLeases is the initial value of [Node.DeclineLeases].
	DeclineLeases bool
	// SpreadLeaders balances leaders over the data centres that write, whatever their distances. By default a cluster with
	// read leases places them where writes are fastest, which may be one data centre. It applies to the whole cluster
	// while any running node has it.
	SpreadLeaders bool
	// If set, Notices returns external problems, such as expiring certificates, to show in every node's status. It is
	// called often, from any goroutine.
	Notices func() []placement.Problem
	// Network connects the node to its peers. If nil, the node is standalone.
	Network *control.Network
	// If set, OnFaultPoint is called between the steps of splits, merges and backups. The simulator injects faults there.
	OnFaultPoint faultpoint.Hook
	// RaftLimits configures the raft groups. Tests use it to compact logs sooner.
	RaftLimits consensus.Limits
	// BackupInterval is the interval between backup cuts; 0 means one second. Tests shorten it.
	BackupInterval time.Duration

	shardsAsked int // Shards before defaulting; 0 accepts the stored value

	// pace holds the watchdog's thresholds for a slow node.
	pace health.LatencyThresholds
	// unsafeSkipLogSync injects the bug that the power-loss test must detect.
	unsafeSkipLogSync bool
}

const (
	defaultShards = 2
	maxShards     = 1024
	// defaultCacheBytes fits the search records of a few million patients. With a much smaller cache, loading blocks
	// takes half of the CPU time of a trace.
	defaultCacheBytes = 1 << 30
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
	entries := max((c.CacheBytes-16<<20)/4, 4<<20) // a small heap has little room beyond what every node needs
	c.RaftLimits.NodeCacheBytes = int(min(entries, 1<<30))
	c.RaftLimits.UnappliedBytes = cmp.Or(c.RaftLimits.UnappliedBytes, int(min(entries, 16<<20)))
	c.RaftLimits.NodeLogBytes = cmp.Or(c.RaftLimits.NodeLogBytes, defaultLogBytes)
	if err := errors.Join(c.checkProfiles(), c.jobs().CheckBackfills()); err != nil {
		return c, err
	}
	return c, nil
}

// defaultLogBytes is the size of the raft logs that a node's groups share.
const defaultLogBytes = 336 << 20

// jobs returns the configuration of the shards' background jobs.
func (c Config) jobs() jobs.Config {
	return jobs.Config{
		Profiles: c.Profiles, Documents: c.Documents, Backfills: c.Backfills, Timers: c.Timers, Tasks: c.Tasks, TaskKind: c.TaskKind, Outbox: c.Outbox,
		TaskWork: c.TaskWork, Queues: c.Queues,
	}
}

// clusterVersion returns the newest cluster version that the node supports.
func (c Config) clusterVersion() int { return cmp.Or(c.MaxVersion, versions.Newest) }

// checkProfiles rejects a profile that searches the field reserved for timers, or that has a composite index from an
// unknown cluster version, which would never be considered complete.
func (c Config) checkProfiles() error {
	for _, profile := range c.Profiles {
		for _, composite := range profile.Composites {
			if composite.Number == record.FieldDue {
				return fmt.Errorf("cluster: profile %s searches the field that timers are kept in", profile.Name)
			}
		}
		if since := jobs.ComposedSince(profile); since > versions.Newest {
			return fmt.Errorf("cluster: profile %s is of cluster version %d, and this build knows %d", profile.Name, since, versions.Newest)
		}
	}
	return nil
}

// coreWait returns a new function that measures the wait for a core, or nil if the node has no such measure.
func (c *Config) coreWait() func() time.Duration {
	if c.CoreWait == nil {
		return nil
	}
	return c.CoreWait()
}
