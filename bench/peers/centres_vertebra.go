package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"vertebra/bench/meter"
	"vertebra/cluster/placement"
	"vertebra/lab/launch"
	"vertebra/lab/wan"
)

// vertebraCentres is Vertebra with its default settings and a node in each data centre.
type vertebraCentres struct {
	vertebra
	// settle limits each wait for the duplicate checks, the placement of leaders, and read leases.
	settle time.Duration
	// key is that of a patient, whom each node reads in order to want read leases.
	key     string
	network wan.File
}

func (v *vertebraCentres) describe() (title, configuration string) {
	return "Vertebra", "Default settings behind a gateway, so it places its own leaders and writes the audit log.\n" +
		"Clients use their own node: linearizable FHIR reads and searches over HTTP, and writes over gRPC.\n" +
		"A majority syncs each write. The leaders include that of the control group."
}

func (v *vertebraCentres) deploy(ctx context.Context, dir string, addresses []string, l links) error {
	v.network = wan.File{Nodes: map[string]wan.Place{}, Links: l.rules}
	for k := range voters {
		a := addresses[nodePorts*k:]
		v.network.Nodes[nodeID(k)] = wan.Place{DataCentre: centreName(k), Peer: a[3], Gossip: a[4]}
	}
	v.wanFile = filepath.Join(dir, "wan.json")
	if err := v.setCuts(nil); err != nil {
		return err
	}
	return v.start(ctx, dir, addresses)
}

func (v *vertebraCentres) setCuts(cuts []wan.CutRule) error {
	v.network.Cuts = cuts
	return v.network.Write(v.wanFile)
}

// distantFillers is how many clients fill a system whose writes cross data centres.
const distantFillers = voters * batchOperations

func (v *vertebraCentres) load(ctx context.Context, d data, record func(i int) []byte) error {
	v.key = d.keys[0]
	if err := writeAll(ctx, &v.vertebra, distantFillers, d.keys, record); err != nil {
		return err
	}
	if !meter.AwaitDuplicateChecks(ctx, v.admin, v.settle) {
		fmt.Fprintln(os.Stderr, "duplicate checks may still be running; see --settle")
	}
	return ctx.Err()
}

// placeLeaders waits until the cluster is healthy, has placed its leaders, and holds read leases everywhere, so that one
// phase does not affect the next. It accepts less only if settle is shorter than patience.
func (v *vertebraCentres) placeLeaders(ctx context.Context) (leaders string, err error) {
	deadline := time.Now().Add(v.settle)
	err = await(ctx, func(ctx context.Context) error {
		command := exec.CommandContext(ctx, v.binary, "cluster", "status", "--json", "--admin", v.admin[0].Admin)
		out, err := command.Output()
		if err != nil {
			return fmt.Errorf("cluster status: %w", err)
		}
		var status placement.Status
		if err := json.Unmarshal(out, &status); err != nil {
			return err
		}
		var placed bool
		leaders, placed = leadersOf(status)
		if !status.Healthy || !placed && time.Now().Before(deadline) {
			return fmt.Errorf("the cluster is unhealthy, or is still moving its leaders: %s", leaders)
		}
		if time.Now().After(deadline) {
			return nil
		}
		return v.checkLeases(ctx, len(status.Shards))
	})
	return leaders, err
}

// checkLeases reads in every data centre, and returns an error unless each leader has promised a lease to all its followers.
func (v *vertebraCentres) checkLeases(ctx context.Context, groups int) error {
	var promised float64
	for centre, node := range v.admin {
		if err := v.readOnce(ctx, centre); err != nil {
			return err
		}
		metrics, err := meter.ReadMetrics(ctx, node.Admin)
		if err != nil {
			return err
		}
		promised += metrics.Sum("vertebra_cluster_leases_given")
	}
	if want := groups * (voters - 1); int(promised) < want {
		return fmt.Errorf("%g of %d followers hold a read lease", promised, want)
	}
	return nil
}

func (v *vertebraCentres) readOnce(ctx context.Context, centre int) error {
	s, err := v.open(ctx, centre)
	if err != nil {
		return err
	}
	defer s.close()
	_, err = s.read(ctx, v.key)
	return err
}

// leadersOf returns how many raft groups each data centre leads, and whether the best one leads every data shard
// and no leader is due to move.
func leadersOf(status placement.Status) (leaders string, placed bool) {
	led := map[string]int{}
	placed = status.Settled
	for _, shard := range status.Shards {
		led[shard.Leader]++
		inPlace := shard.ID == 0 || shard.Leader == nodeID(bestCentre) // 0 is the control group
		placed = placed && inPlace && shard.Leader == shard.Preferred
	}
	var counts []string
	for k := range voters {
		if n := led[nodeID(k)]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d in %s", n, centreName(k)))
		}
	}
	return strings.Join(counts, ", "), placed
}

// idleConnections is how many HTTP connections each data centre's client keeps.
const idleConnections = 256

func (v *vertebraCentres) open(ctx context.Context, centre int) (site, error) {
	conns, err := v.dial(ctx, centre)
	if err != nil {
		return site{}, err
	}
	transport := &http.Transport{MaxIdleConnsPerHost: idleConnections, DisableCompression: true}
	fhir := &fhirClient{http: &http.Client{Transport: transport}, address: v.http[centre]}
	return site{read: fhir.read, search: fhir.trace, write: unaryClient{conns}.write, close: func() {
		transport.CloseIdleConnections()
		_ = conns.Close() // no request is in progress
	}}, nil
}

func (v *vertebraCentres) servers() []*launch.Process { return v.nodes }
