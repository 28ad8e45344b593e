package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/certs"
)

// certificates monitors the node's certificates, CAs and CRLs. It reports their expiry times and any changed file that
// fails to load. It implements prometheus.Collector.
type certificates struct {
	folder      *certs.Directory // nil without --certs
	prescribers *certs.Signers   // nil in a sandbox
	proxy       *certs.Proxy     // nil in a sandbox
	now         func() time.Time
}

// Certificates returns the monitor of the node's certificates.
func (s *Settings) Certificates() certificates {
	return certificates{s.CertDirectory, s.Prescribers, s.Proxy, time.Now}
}

// validities returns the validity periods of all certificates and CRLs in use, earliest expiry first, and any reload errors.
func (c certificates) validities() ([]certs.Validity, []error) {
	terms, refused := c.folder.Validities()
	more, errs := c.prescribers.Validities()
	proxy, proxyErrs := c.proxy.Validities()
	terms = slices.Concat(terms, more, proxy)
	byName := func(a, b certs.Validity) int { return cmp.Or(cmp.Compare(a.File, b.File), a.Number-b.Number) }
	slices.SortFunc(terms, byName)
	// Clients and prescribers may share a CA file, and a duplicate metric would fail the whole scrape.
	terms = slices.CompactFunc(terms, func(a, b certs.Validity) bool { return byName(a, b) == 0 })
	slices.SortStableFunc(terms, func(a, b certs.Validity) int { return a.NotAfter.Compare(b.NotAfter) })
	return terms, slices.Concat(refused, errs, proxyErrs)
}

var (
	expiryMetric = prometheus.NewDesc("vertebra_certs_end_timestamp_seconds",
		"Unix time at which a certificate in use expires, or a CRL is due for renewal.", []string{"file", "number"}, nil)
	urgencyMetric = prometheus.NewDesc("vertebra_certs_expiry_urgency",
		"1 if the status has a note about the expiry of a certificate or CRL, 2 if it is a risk, and otherwise 0.",
		[]string{"file", "number"}, nil)
	badFilesMetric = prometheus.NewDesc("vertebra_certs_bad_files",
		"Certificate, CRL and key files that cannot be reloaded.", nil, nil)
)

// Describe implements prometheus.Collector.
func (c certificates) Describe(into chan<- *prometheus.Desc) {
	into <- expiryMetric
	into <- urgencyMetric
	into <- badFilesMetric
}

// Collect implements prometheus.Collector.
func (c certificates) Collect(into chan<- prometheus.Metric) {
	terms, errs := c.validities()
	for _, t := range terms {
		labels := []string{t.File, strconv.Itoa(t.Number)}
		into <- prometheus.MustNewConstMetric(expiryMetric, prometheus.GaugeValue, float64(t.NotAfter.Unix()), labels...)
		into <- prometheus.MustNewConstMetric(urgencyMetric, prometheus.GaugeValue, float64(urgency(t, c.now())), labels...)
	}
	into <- prometheus.MustNewConstMetric(badFilesMetric, prometheus.GaugeValue, float64(len(errs)))
}

// The values of urgencyMetric.
const (
	expiryDistant = iota
	expiryNote
	expiryRisk
)

// urgency rates an expiry for both the status and the alerts.
func urgency(t certs.Validity, now time.Time) int {
	switch {
	case !t.ExpiresSoon(now):
		return expiryDistant
	case t.IsCRL || t.NotAfter.Sub(now) >= urgentExpiry:
		return expiryNote
	}
	return expiryRisk
}

// urgentExpiry is how long a notice may go unread. An expiry within this time is a risk; a later one is only a note.
const urgentExpiry = 3 * 24 * time.Hour

// notices returns the certificate problems for the cluster status. All upcoming expiries share one entry.
func (c certificates) notices() (found []placement.Problem) {
	terms, refused := c.validities()
	for _, err := range refused {
		text := err.Error()
		if !errors.Is(err, certs.ErrNeedsRestart) {
			text = "cannot reload a changed file; fix it before the node restarts: " + text
		}
		found = append(found, placement.Problem{Severity: placement.Risk, Kind: placement.KindCertificateFile, Text: text})
	}
	now := c.now()
	near := slices.DeleteFunc(terms, func(t certs.Validity) bool { return !t.ExpiresSoon(now) })
	if len(near) == 0 {
		return found
	}
	slices.SortStableFunc(near, func(a, b certs.Validity) int { return urgency(b, now) - urgency(a, now) })
	first := placement.Problem{
		Severity: placement.Note, Kind: placement.KindCertificateExpiry, Text: describeExpiry(near[0], now),
	}
	if urgency(near[0], now) == expiryRisk {
		first.Severity = placement.Risk
	}
	if more := len(near) - 1; more > 0 {
		first.Text += fmt.Sprintf("; %d more expire soon", more)
	}
	return append(found, first)
}

// describeExpiry describes when a certificate or CRL expires or expired.
func describeExpiry(t certs.Validity, now time.Time) string {
	name := fmt.Sprintf("%s (certificate %d)", filepath.Base(t.File), t.Number)
	if t.IsCRL {
		name = fmt.Sprintf("%s (a list of revoked certificates)", filepath.Base(t.File))
	}
	if left := t.NotAfter.Sub(now); left > 0 {
		return fmt.Sprintf("%s expires on %s, in %d days", name, t.NotAfter.UTC().Format(time.DateOnly), int(left/(24*time.Hour)))
	}
	return fmt.Sprintf("%s expired on %s", name, t.NotAfter.UTC().Format(time.DateOnly))
}

// Watch reloads changed files every second and logs a daily warning for each upcoming expiry, until ctx is done.
func (c certificates) Watch(ctx context.Context, log *slog.Logger) {
	ticker := time.NewTicker(WatchEvery)
	defer ticker.Stop()
	for warned := map[certs.Validity]time.Time{}; ; {
		terms, _ := c.validities() // reloads the files and logs the outcome
		now := c.now()
		for _, t := range terms {
			if t.ExpiresSoon(now) && now.Sub(warned[t]) >= 24*time.Hour {
				log.Warn("renewal needed: "+describeExpiry(t, now), "file", t.File)
				warned[t] = now
			}
		}
		maps.DeleteFunc(warned, func(t certs.Validity, _ time.Time) bool { return !slices.Contains(terms, t) })
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// WatchEvery is the interval between checks of the certificate directory.
const WatchEvery = time.Second

// WatchCerts disconnects clients whose certificates are no longer trusted, and reloads the gossip keys when their
// file's stamp differs from seen. It runs until ctx is done. Peer connections check node certificates themselves.
func WatchCerts(ctx context.Context, folder *certs.Directory, seen string, reload func() error, log *slog.Logger) {
	ticker := time.NewTicker(WatchEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if cut := folder.Recheck(); cut > 0 {
			log.Warn("disconnected clients whose certificates are no longer trusted", "connections", cut)
		}
		if now := folder.GossipStamp(); now != seen && reload != nil {
			seen = now
			keys, err := folder.GossipKeys()
			if err == nil {
				err = reload()
			}
			if err != nil {
				log.Error("cannot reload the gossip keys; keeping the current keys", "error", err)
				continue
			}
			log.Info("reloaded the gossip keys", "keys", certs.Fingerprints(keys))
		}
	}
}
