package system

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/loadcmd"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

// BenchmarkAccess measures the cost of tokens, audit logging and TLS against a node that uses none of them. 64 clients
// read patients over HTTP. The nodes are measured alternately, so that background load affects all alike, and the
// result is the median CPU time per read, including the client's.
func BenchmarkAccess(b *testing.B) {
	readers := []*benchReader{
		{name: "off", access: node.AccessGateway}, {name: "tokens", access: node.AccessStrict}, {name: "audit", access: node.AccessGateway, audit: true},
		{name: "tokens+audit", access: node.AccessStrict, audit: true}, {name: "tokens+audit+TLS", access: node.AccessStrict, audit: true, tls: true},
	}
	for _, r := range readers {
		r.start(b)
		r.turn(b) // warm up the connections
	}
	costs := map[string][]float64{}
	for b.Loop() {
		for _, r := range readers {
			costs[r.name] = append(costs[r.name], r.turn(b))
		}
	}
	for name, all := range costs {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], name+"-CPU-µs/read")
	}
}

// benchReader reads patients from its own node.
type benchReader struct {
	name, access string
	audit, tls   bool

	node      *node.Running
	base      string
	transport http.Transport
	headers   http.Header
	numbers   []string
}

// start starts the node and loads patients.
func (r *benchReader) start(b *testing.B) {
	s := node.Settings{NodeID: "n1", DataCentre: "dc1", Data: b.TempDir(), HTTP: "127.0.0.1:0", GRPC: "127.0.0.1:0", Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0",
		Shards: 2, Replicas: 1, BootstrapExpect: 1, ElectionTimeout: 600 * time.Millisecond,
		Access: r.access, Audit: r.audit, AuditRetention: time.Hour, AuditLocal: time.Hour}
	into, log, scheme := loadcmd.Settings{Batch: 256, InFlight: 8, Application: "bench"}, slog.New(slog.DiscardHandler), "http://"
	if r.tls {
		scheme, into.Certs = "https://", filepath.Join(b.TempDir(), "certs")
		s.CertDirectory = r.trust(b, into.Certs, s.NodeID, log)
	}
	running, err := node.Start(b.Context(), s, node.Deps{Log: log, Registry: node.NewRegistry(), Ready: func() error { return nil }, Attach: func(node.ClusterOperator) {}, SetWaitReason: func(string) {}})
	if err != nil {
		b.Fatal(err)
	}
	r.node = running
	b.Cleanup(func() { r.transport.CloseIdleConnections(); _ = running.Stop(context.Background()) })
	r.headers = http.Header{"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {into.Application}}
	if r.access == node.AccessStrict {
		into.Token = "a-token-of-the-bench"
		r.headers = http.Header{"Authorization": {"Bearer " + into.Token}}
		caller := access.Caller{Mode: access.Application, Application: into.Application, Scopes: append(api.ServiceScopes(), access.LoadScope)}
		if err := running.Tokens.PutToken(b.Context(), access.TokenID(into.Token), caller); err != nil {
			b.Fatal(err)
		}
	}
	r.headers.Set("X-Request-ID", uuid.NewString())
	r.base, into.GRPC = scheme+running.HTTPAddress+servecmd.DemographicsPath+"/Patient/", running.GRPCAddress
	const people = 2000
	p := &node.Runner{Program: cli.Program{People: cli.SyntheticPatients, Stderr: io.Discard}}
	if err := servecmd.LoadSynthetic(b.Context(), p, node.Settings{Seed: 1, Patients: people, TemporaryData: true}, into, nil); err != nil {
		b.Fatal(err)
	}
	for i := range people {
		r.numbers = append(r.numbers, servecmd.NumberOf(p.People(1)(i, nil)))
	}
}

// trust generates certificates for the node and the reader.
func (r *benchReader) trust(b *testing.B, dir, node string, log *slog.Logger) *certs.Directory {
	if err := certs.Make(dir, certs.Options{Nodes: []string{node}, Validity: time.Hour, Now: time.Now(), Random: rand.Reader}); err != nil {
		b.Fatal(err)
	}
	folder, err := certs.Open(dir, node, time.Now, log)
	if err != nil {
		b.Fatal(err)
	}
	if r.transport.TLSClientConfig, err = certs.Client(dir, certs.Gateway); err != nil {
		b.Fatal(err)
	}
	return folder
}

// turn reads every patient once and returns the CPU time per read in microseconds.
func (r *benchReader) turn(b *testing.B) float64 {
	const clients = 64
	r.transport.MaxIdleConnsPerHost = clients
	reads, ctx := errgroup.WithContext(b.Context())
	reads.SetLimit(clients)
	before := cpuTime(b)
	for _, number := range r.numbers {
		reads.Go(func() error {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.base+number, nil)
			if err != nil {
				return err
			}
			request.Header = r.headers
			resp, err := r.transport.RoundTrip(request)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotFound { // some are merged away
				return errors.New(resp.Status)
			}
			_, err = io.Copy(io.Discard, resp.Body)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		b.Fatal(err)
	}
	return float64((cpuTime(b) - before).Nanoseconds()) / 1000 / float64(len(r.numbers))
}

// cpuTime returns the CPU time that the process has used.
func cpuTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
