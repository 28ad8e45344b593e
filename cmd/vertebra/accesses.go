package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/edge"
	"vertebra/cluster"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// accessFolder is where in a data folder a node writes accesses down.
const accessFolder = "audit"

// accesses is a node's audit log with what ships it; nil when accesses are not written
// down.
type accesses struct {
	written *audit.Log
	shipper *archive.Shipper
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// openAccesses opens the audit log of a node that serves, and begins to ship it.
func openAccesses(ctx context.Context, node *cluster.Node, s settings, with parts) (*accesses, error) {
	if !s.Audit {
		with.log.Warn("FOR MEASUREMENTS ONLY: nobody writes down who looks at whom")
		return nil, nil
	}
	over := edge.NodeCluster{Node: node}
	log, err := archive.OpenLog(ctx, over, audit.Options{
		FS: logFiles{node.Disk()}, Dir: filepath.Join(s.Data, accessFolder), Name: node.Identity().String(),
		Random: rand.Reader, Now: time.Now, Logger: with.log,
	})
	if err != nil {
		return nil, err
	}
	if err := with.registry.Register(accessMetrics{log}); err != nil {
		return nil, err
	}
	a := &accesses{written: log}
	shipping, stop := context.WithCancel(context.Background())
	a.stop = stop
	a.shipper = &archive.Shipper{
		Cluster: over, Log: log, Keep: s.AuditRetention, KeepLocal: s.AuditLocal, Logger: with.log,
		Indexed: func() bool { return node.Writes(cluster.VersionAuditIndex) },
	}
	a.work.Go(func() { a.shipper.Run(shipping) })
	return a, nil
}

// log is where the edge writes accesses down; nil for nowhere.
func (a *accesses) log() edge.AccessLog {
	if a == nil {
		return nil // and not an interface that holds a nil
	}
	return a.written
}

// errUnwritten is all that those who ask for health need to know.
var errUnwritten = errors.New("accesses cannot be written down")

// able returns an error while no call is answered, since it could not be written down.
func (a *accesses) able() error {
	if a != nil && a.written.Ready() != nil {
		return errUnwritten
	}
	return nil
}

// close ends shipping, while the node still runs, and closes the log. What was not shipped
// is shipped when the node is started again.
func (a *accesses) close(context.Context) error {
	if a == nil {
		return nil
	}
	a.stop()
	a.work.Wait()
	return a.written.Close()
}

// accessMetrics are what Prometheus sees of a log.
type accessMetrics struct{ log *audit.Log }

// Describe implements prometheus.Collector: what is collected says it.
func (accessMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m accessMetrics) Collect(out chan<- prometheus.Metric) {
	c := m.log.Counts()
	counter := func(name, help string, v uint64) {
		out <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.CounterValue, float64(v))
	}
	counter("vertebra_audit_accesses_total", "Accesses written down.", c.Accesses)
	counter("vertebra_audit_writes_total", "Writes to the audit log; one holds the accesses that waited.", c.Writes)
	counter("vertebra_audit_written_bytes_total", "Bytes written to the audit log.", c.Bytes)
	counter("vertebra_audit_failures_total", "Writes and syncs of the audit log that failed; accesses are refused then.", c.Failures)
	number, _ := m.log.End()
	shipped, _ := m.log.Unshipped()
	out <- prometheus.MustNewConstMetric(prometheus.NewDesc("vertebra_audit_unshipped_lines", "Lines of the audit log that only this node has.", nil, nil),
		prometheus.GaugeValue, float64(number-min(shipped, number)))
}

// logFiles adapts pebble's file system.
type logFiles struct{ fs storage.FS }

// MakeDir implements audit.FS. Nobody but the node's user may look into it.
func (f logFiles) MakeDir(path string) error { return f.fs.MkdirAll(path, 0o700) }

// List implements audit.FS.
func (f logFiles) List(path string) ([]string, error) { return f.fs.List(path) }

// Create implements audit.FS.
func (f logFiles) Create(path string) (audit.File, error) { return f.fs.Create(path, "audit") }

// Open implements audit.FS.
func (f logFiles) Open(path string) (audit.Reading, error) {
	file, err := f.fs.Open(path)
	if errors.Is(err, sealed.ErrHeader) {
		return nil, fmt.Errorf("%w: %w", audit.ErrCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	return readFile{file, func() (int64, error) {
		info, err := file.Stat()
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}}, nil
}

// Remove implements audit.FS.
func (f logFiles) Remove(path string) error { return f.fs.Remove(path) }

// Join implements audit.FS.
func (f logFiles) Join(elements ...string) string { return f.fs.PathJoin(elements...) }

// SyncDir implements audit.FS.
func (f logFiles) SyncDir(path string) error {
	dir, err := f.fs.OpenDir(path)
	if err != nil {
		return err
	}
	err = dir.Sync()
	if failed := dir.Close(); err == nil {
		err = failed
	}
	return err
}

// readFile is a file of the log that is read.
type readFile struct {
	sizedFile
	size func() (int64, error)
}

// sizedFile is a file of pebble's, as far as it is read.
type sizedFile interface {
	ReadAt(p []byte, off int64) (int, error)
	Close() error
}

// Size implements audit.Reading.
func (f readFile) Size() (int64, error) { return f.size() }
