package folder

import (
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Config says where a data folder is, and how it is kept. What has the name of a member of the node's config is that.
type Config struct {
	NodeID, Dir     string
	FS              storage.FS
	Beside          []string
	Keys            *sealed.Keyring
	EncryptExisting bool
	CacheBytes      int64
	MemTableBytes   int64
	// Alone: no other node has the data.
	Alone bool
	// UnsafeSkipLogSync is the bug that the power-loss test plants.
	UnsafeSkipLogSync bool
	// Fail is told that the node cannot go on, and AwaitRoom returns when there is room on the disk.
	Fail      func(error)
	AwaitRoom func()
}

// Folder is a node's data folder: whose it is, the stores in it, their encryption, and what is done about damage.
type Folder struct {
	*shard.Host // its Store and Index
	config      Config
	// below is the file system of the config and disk the one that the store is on, which is
	// sealed where there are keys. reseal wakes the loop that brings files to the newest key.
	below, disk storage.FS
	sealed      *sealed.FS
	reseal      chan struct{}
	// damaged is what was noticed since the start.
	damaged atomic.Pointer[damage]

	found    *prometheus.CounterVec // damage, by part
	scrubbed prometheus.Gauge
}

// New returns a data folder that is not open yet.
func New(h *shard.Host, c Config) *Folder {
	return &Folder{
		Host: h, config: c, reseal: make(chan struct{}, 1),
		found: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_storage_damage_total", Help: "Damage found on disk since the start, by what was put aside for it: state, log, index, or a replica whose shard went on without what it had.",
		}, []string{"part"}),
		scrubbed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "vertebra_storage_scrubbed_timestamp_seconds", Help: "When everything on disk was last read and found to be what was written; 0 before the first time.",
		}),
	}
}

// Open opens the stores, after what is damaged was put aside, and returns whose they are.
func (f *Folder) Open() (Identity, error) {
	if err := f.openSound(); err != nil {
		return Identity{}, err
	}
	identity, err := f.identify()
	if err != nil {
		return Identity{}, err
	}
	options := index.Options{Dir: filepath.Join(f.config.Dir, indexFolder), Profiles: f.Indexer.Profiles(), Logger: f.Log, OnPersisted: f.Indexer.Persisted}
	options.Spend = func(worked time.Duration) { _ = f.Scheduler.Spend(f.Ctx, background.Index, worked) }
	if f.config.Keys != nil { // a nil pointer would make a Sealer that is not nil
		options.Sealer = f.config.Keys
	}
	return identity, f.openIndex(options)
}

// Tend begins what goes on until the node closes. changed is told when the cluster version may be another one.
func (f *Folder) Tend(changed <-chan struct{}, version func() int) {
	f.Run(func() { // what is never read would otherwise be found damaged when it is needed, on several nodes at once
		for {
			f.Scrub(f.Ctx)
			select {
			case <-f.Clock.Base.After(scrubEvery):
			case <-f.Ctx.Done():
				return
			}
		}
	})
	f.Run(func() { f.formatLoop(f.Ctx, changed, version) })
	f.Run(func() { f.placeLoop(f.Ctx) })
	if f.sealed != nil {
		f.Run(func() { f.resealLoop(f.Ctx) })
	}
}

// FS is the file system that the data is on, which encrypts it where there are keys.
func (f *Folder) FS() storage.FS { return f.disk }

// Count counts damage to a part.
func (f *Folder) Count(part string) { f.found.WithLabelValues(part).Inc() }

// Collectors are the folder's metrics.
func (f *Folder) Collectors() []prometheus.Collector {
	return []prometheus.Collector{f.found, f.scrubbed}
}

// storePacing returns the functions through which the store draws on the node's scheduler.
func (f *Folder) storePacing() *storage.Pacing {
	return &storage.Pacing{
		Flushed: func(worked time.Duration) { f.Scheduler.Charge(background.Flush, worked) },
		Compacted: func(worked time.Duration, urgent bool) {
			if urgent {
				f.Scheduler.Charge(background.Compaction, worked)
			} else {
				_ = f.Scheduler.Spend(f.Ctx, background.Compaction, worked) // a closing node finishes at full speed
			}
		},
	}
}
