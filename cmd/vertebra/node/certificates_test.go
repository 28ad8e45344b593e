package node

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cmdtest"
)

// Every certificate and CRL has an expiry metric. From 30 days before expiry, it also has a status entry and a daily
// warning. A file that fails to reload is reported too.
func TestCertificateExpiryIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		make := func(life time.Duration) string {
			dir := filepath.Join(t.TempDir(), "certs")
			if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Operators: true, Validity: life, Now: time.Now(), Random: rand.Reader}); err != nil {
				t.Fatal(err)
			}
			return dir
		}
		const day = 24 * time.Hour
		dir, others := make(365*day), make(31*day) // the node uses one CA and one CRL from others
		if err := certs.Revoke(others, "clients", nil, time.Now(), rand.Reader); err != nil {
			t.Fatal(err)
		}
		var output cmdtest.LockedBuffer
		log := slog.New(slog.NewTextHandler(&output, nil))
		var later atomic.Int64
		c := certificates{now: func() time.Time { return time.Now().Add(time.Duration(later.Load())) }}
		var err error
		if c.folder, err = certs.Open(dir, "n1", c.now, log); err != nil {
			t.Fatal(err)
		}
		if c.prescribers, err = certs.OpenSigners(filepath.Join(others, "clients-ca.pem"), filepath.Join(others, "clients-crl.pem"), log); err != nil {
			t.Fatal(err)
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(c)
		ends := map[string]float64{}
		families, err := registry.Gather()
		if err != nil || len(families) != 3 {
			t.Fatal(families, err)
		}
		for _, m := range families[1].Metric {
			ends[strings.TrimPrefix(m.Label[0].GetValue(), filepath.Dir(dir))] = m.Gauge.GetValue() - float64(time.Now().Unix())
		}
		for _, name := range []string{"n1.pem", "n1-server.pem", "nodes-ca.pem", "clients-ca.pem", "operators-ca.pem"} {
			if left := ends["/certs/"+name]; left < 364*86400 || left > 366*86400 {
				t.Errorf("%s ends in %v s", name, left)
			}
		}
		if len(ends) != 7 {
			t.Errorf("%d ends: %v", len(ends), ends)
		}

		ctx, cancel := context.WithCancel(t.Context())
		go c.Watch(ctx, log)
		look := func(after time.Duration, lines int, severity placement.Severity) {
			t.Helper()
			later.Store(int64(after))
			before := strings.Count(output.String(), "level=WARN")
			time.Sleep(3 * WatchEvery)
			synctest.Wait()
			if got := strings.Count(output.String(), "level=WARN") - before; got != lines {
				t.Errorf("after %v: %d lines in the log, want %d:\n%s", after, got, lines, output.String())
			}
			found := c.notices()
			if severity == "" && len(found) > 0 || severity != "" && (len(found) != 1 || found[0].Severity != severity) {
				t.Errorf("after %v: the status says %+v", after, found)
			}
			families, _ := registry.Gather()
			exported := expiryRisk * families[0].Metric[0].Gauge.GetValue()
			for _, m := range families[2].Metric {
				exported = max(exported, m.Gauge.GetValue())
			}
			if want := map[placement.Severity]float64{placement.Note: 1, placement.Risk: 2}[severity]; exported != want {
				t.Errorf("after %v: the metrics show the urgency %v, want %v", after, exported, want)
			}
		}
		look(0, 0, "")
		look(2*day, 2, placement.Note)
		look(2*day+time.Hour, 0, placement.Note)
		look(3*day, 2, placement.Note)
		look(29*day, 2, placement.Risk)

		look(0, 0, "")
		for _, name := range []string{"operators-ca.pem", "n1-server.pem", "gossip.keys"} {
			path := filepath.Join(dir, name)
			right, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			replace := func(text []byte) {
				if err := os.WriteFile(path, text, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			replace([]byte("half a copy"))
			lines := 1
			if name == "gossip.keys" {
				lines = 0 // watchCerts logs this one
			}
			look(0, lines, placement.Risk)
			if found := c.notices(); len(found) != 1 || found[0].Kind != placement.KindCertificateFile ||
				!strings.Contains(found[0].Text, name) {
				t.Errorf("%s is not named: %+v", name, found)
			}
			replace(right)
			look(0, 0, "")
		}
		cancel()
		synctest.Wait()
	})
}

func TestProxyCertificateExpiryIsReported(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "certs")
	if err := certs.Make(dir, certs.Options{Nodes: []string{"n1"}, Validity: 365 * 24 * time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		t.Fatal(err)
	}
	ca, own := filepath.Join(dir, "clients-ca.pem"), filepath.Join(dir, "n1.pem")
	proxy, err := certs.OpenProxy(ca, own, filepath.Join(dir, "n1.key"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	c := (&Settings{Proxy: proxy}).Certificates()
	terms, _ := c.validities()
	if len(terms) != 2 || min(terms[0].File, terms[1].File) != ca || max(terms[0].File, terms[1].File) != own {
		t.Fatalf("the metric has %+v", terms)
	}
	c.now = func() time.Time { return terms[0].NotAfter.Add(-time.Hour) }
	found := c.notices()
	if len(found) != 1 || found[0].Severity != placement.Risk || found[0].Kind != placement.KindCertificateExpiry {
		t.Errorf("the status has %+v", found)
	}
}
