package datadir

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/index/engine"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Config configures a data directory. Undocumented fields are those of cluster.Config.
type Config struct {
	NodeID, Dir     string
	FS              storage.FS
	Beside          []string
	Keys            *sealed.Keyring
	EncryptExisting bool
	CacheBytes      int64
	MemTableBytes   int64
	// Standalone is true for a standalone node, which cannot rebuild data from others.
	Standalone bool
	// UnsafeSkipLogSync injects the bug that the power-loss test must find.
	UnsafeSkipLogSync bool
	// Fail is called with a fatal error. WaitForSpace blocks until the disk has free space.
	Fail         func(error)
	WaitForSpace func()
}

// Dir is a node's data directory.
type Dir struct {
	host   *shard.Host // Open sets its Store and Index
	config Config
	// below is the configured file system. disk is the one that the store uses: sealed if there are keys, and otherwise
	// below. reseal wakes resealLoop.
	below, disk storage.FS
	sealed      *sealed.FS
	reseal      chan struct{}
	// damaged is the first corruption detected since startup.
	damaged atomic.Pointer[damage]

	found    *prometheus.CounterVec // corruption, by part
	scrubbed prometheus.Gauge
}

// New returns an unopened Dir.
func New(h *shard.Host, c Config) *Dir {
	return &Dir{
		host: h, config: c, reseal: make(chan struct{}, 1),
		found: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_storage_damage_total", Help: "Corruption found on disk, by the part that was moved aside: state, log, index, or a diverged replica.",
		}, []string{"part"}),
		scrubbed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "vertebra_storage_scrubbed_timestamp_seconds", Help: "Time of the last scrub that found no corruption; 0 before the first.",
		}),
	}
}

// Open moves any corrupt data aside, opens the stores and returns the directory's identity.
func (d *Dir) Open() (Identity, error) {
	if err := d.openStore(); err != nil {
		return Identity{}, err
	}
	identity, err := d.identify()
	if err != nil {
		return Identity{}, err
	}
	options := engine.Options{Dir: filepath.Join(d.config.Dir, indexDir), Profiles: d.host.Workers.Indexer.Profiles(), Logger: d.host.Log, OnPersisted: d.host.Workers.Indexer.Persisted}
	// Bleve keeps every term of a batch on the heap, so a node with little memory needs smaller batches.
	options.BatchDocuments = int(min(max(d.config.CacheBytes/(100<<10), 500), 10_000))
	options.Builders = min(d.host.Workers.Scheduler.Cores(), max(2, int(d.config.CacheBytes/(256<<20))))
	options.Spend = func(worked time.Duration) {
		_ = d.host.Workers.Scheduler.Spend(d.host.Background.Ctx, background.Index, worked)
	}
	if d.config.Keys != nil { // avoid a non-nil interface that holds a nil pointer
		options.Sealer = d.config.Keys
	}
	return identity, d.openIndex(options)
}

// StartTasks starts the background tasks, which run until the node closes. changed signals that the cluster version may have
// changed.
func (d *Dir) StartTasks(changed <-chan struct{}, version func() int) {
	d.host.Background.Run(func() { // without a scrub, rarely read data could decay on several nodes before it is needed
		d.awaitIndex(d.host.Background.Ctx)
		for {
			d.Scrub(d.host.Background.Ctx)
			if !pacing.SleepOn(d.host.Background.Ctx, d.host.Clock.Base, scrubEvery) {
				return
			}
		}
	})
	d.host.Background.Run(func() { d.formatLoop(d.host.Background.Ctx, changed, version) })
	d.host.Background.Run(func() { d.postingsLoop(d.host.Background.Ctx) })
	d.host.Background.Run(func() { d.watchDirectory(d.host.Background.Ctx) })
	if d.sealed != nil {
		d.host.Background.Run(func() { d.resealLoop(d.host.Background.Ctx) })
	}
}

// maxScrubDelay limits how long the first scrub gives way to a rebuild of the search index.
const maxScrubDelay = time.Hour

// awaitIndex waits until the node serves every search, or for maxScrubDelay. Searches wait for a rebuild, which a scrub
// would slow down, and nothing waits for the scrub.
func (d *Dir) awaitIndex(ctx context.Context) {
	for range maxScrubDelay / time.Second {
		if len(d.host.Workers.Indexer.Backlog().Shards) == 0 || !pacing.SleepOn(ctx, d.host.Clock.Base, time.Second) {
			return
		}
	}
}

// FS returns the file system of the data, which encrypts if there are keys.
func (d *Dir) FS() storage.FS { return d.disk }

// CountDamage increments the corruption metric for a part.
func (d *Dir) CountDamage(part string) { d.found.WithLabelValues(part).Inc() }

// Collectors returns the metrics for registration.
func (d *Dir) Collectors() []prometheus.Collector {
	return []prometheus.Collector{d.found, d.scrubbed}
}
