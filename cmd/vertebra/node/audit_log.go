package node

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/edge"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/auditdir"
)

// auditLogger holds a node's audit log and its shipper. A nil pointer means that audit logging is disabled.
type auditLogger struct {
	local   *audit.Log
	shipper *archive.Shipper
	former  formerLogs
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// openAuditLog opens the audit log of a running node and starts shipping it to the cluster.
func openAuditLog(
	ctx context.Context, node *cluster.Node, services *api.Node, s Settings, with Deps,
) (*auditLogger, error) {
	if !s.Audit {
		with.Log.Warn("audit logging is disabled; use --audit=false only for benchmarks")
		return nil, nil
	}
	over := adapter.Node{Node: node}
	log, err := archive.OpenLog(ctx, over, audit.Options{
		FS: auditdir.FS{FS: node.Disk()}, Dir: filepath.Join(s.Data, auditdir.Name), Name: node.Identity().String(),
		Random: rand.Reader, Now: time.Now, Logger: with.Log,
	})
	if err != nil {
		return nil, err
	}
	if err := with.Registry.Register(auditMetrics{log}); err != nil {
		return nil, err
	}
	if warning := archive.RetentionWarning(s.AuditRetention); warning != "" {
		with.Log.Warn(warning)
	}
	log.SetRetention(s.AuditRetention) // before any entry can expire
	a := &auditLogger{local: log, former: formerLogs{cluster: over, current: log, log: with.Log}}
	shipping, stop := context.WithCancel(context.Background())
	a.stop = stop
	a.shipper = services.NewShipper(over, log, with.Log)
	a.former.objects = a.shipper.Objects
	a.shipper.Keep, a.shipper.KeepLocal = s.AuditRetention, s.AuditLocal
	a.shipper.Before = func(ctx context.Context) { a.former.shipSetAside(ctx, node.Disk(), s.Data) }
	a.work.Go(func() { a.shipper.Run(shipping) })
	return a, nil
}

// log returns the audit log, or nil if audit logging is disabled.
func (a *auditLogger) log() edge.AuditLog {
	if a == nil {
		return nil // avoid a non-nil interface that holds a nil pointer
	}
	return a.local
}

// errAuditUnwritable is returned to health checks, which must not see the underlying error.
var errAuditUnwritable = errors.New("cannot write the audit log")

// checkWritable returns an error while the audit log makes the node hold or reject every request.
func (a *auditLogger) checkWritable() error {
	if a == nil {
		return nil
	}
	if a.local.Blocked() || a.local.Ready() != nil {
		return errAuditUnwritable
	}
	return nil
}

// close stops the shipper and closes the log. It must be called before the node stops. Unshipped entries are shipped
// after the next start.
func (a *auditLogger) close(context.Context) error {
	if a == nil {
		return nil
	}
	a.stop()
	a.work.Wait()
	return a.local.Close()
}

// auditMetrics exports the audit log's counters to Prometheus.
type auditMetrics struct{ log *audit.Log }

// Describe implements prometheus.Collector. It sends no descriptors, which makes the collector unchecked.
func (auditMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m auditMetrics) Collect(out chan<- prometheus.Metric) {
	c := m.log.Counts()
	counter := func(name, help string, v uint64) {
		out <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.CounterValue, float64(v))
	}
	counter("vertebra_audit_accesses_total", "Audit entries written.", c.Accesses)
	counter("vertebra_audit_writes_total", "Writes to the audit log, each with a batch of entries.", c.Writes)
	counter("vertebra_audit_written_bytes_total", "Bytes written to the audit log.", c.Bytes)
	counter("vertebra_audit_failures_total", "Failed writes and syncs of the audit log. Requests are rejected while it is unwritable.", c.Failures)
	number, _ := m.log.End()
	shipped, _ := m.log.ShippingProgress()
	out <- prometheus.MustNewConstMetric(prometheus.NewDesc("vertebra_audit_unshipped_lines", "Audit log lines that have not been replicated from this node yet.", nil, nil),
		prometheus.GaugeValue, float64(number-min(shipped, number)))
}
