package harness

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

// Plan configures a run.
type Plan struct {
	// Lab is the cluster to start if Running is empty.
	Lab faults.Config
	// Running lists existing nodes that already hold the patients.
	Running []Node
	// If set, GeneratorCentre is the location of the clients of Running.
	GeneratorCentre string `json:",omitempty"`
	// Token is a bearer token for nodes that do not trust gateway headers.
	Token string
	// If set, TLS secures the connections to the client ports of Running, and AdminTLS those to their admin ports.
	TLS, AdminTLS *tls.Config `json:"-"`
	// If set, HTTP2 selects HTTP/2 instead of HTTP/1.1. It needs TLS.
	HTTP2 bool `json:",omitempty"`
	// If set, ControlRate is the rate of a [bench.Control], whose server ControlCommand starts.
	ControlRate    float64  `json:",omitempty"`
	ControlCommand []string `json:"-"`
	// Attempts limits the attempts of each request. Zero means one.
	Attempts int `json:",omitempty"`

	Load bench.LoadSettings `json:"Crowd"`
	// MaxAge is how old reads may be; 0 is linearizable.
	MaxAge time.Duration
	// Rate is the arrival rate per second. Zero selects a closed loop.
	Rate float64
	// Flat disables the mix's daily curve.
	Flat bool
	// Each phase runs unmeasured for WarmUp and is then measured for Measure.
	WarmUp, Measure time.Duration
	// Settle is the longest wait for the duplicate checks that follow a large load.
	Settle time.Duration
	// Import imports the patients instead of loading them. Settle then limits the wait for the search index.
	Import bool
	// Links sets the network conditions between data centres after loading.
	Links []outcome.Link
	// Faults are the faults to inject during the first phase.
	Faults []faults.FaultSpec `json:"Breakages"`
	// If set, OnProgress receives progress messages.
	OnProgress func(line string)

	Environment outcome.Environment
	Command     []string
}

// Node describes a running node.
type Node struct {
	DataCentre        string
	HTTP, GRPC, Admin string
	// process is the process ID of a node that the harness started.
	process int
}

func (p Plan) target(n Node) bench.Target {
	return bench.Target{
		HTTP: n.HTTP, GRPC: n.GRPC, Admin: n.Admin, DataCentre: n.DataCentre, TLS: p.TLS, MaxAge: p.MaxAge,
		Attempts: p.Attempts, HTTP2: p.HTTP2,
	}
}

func nodesOf(cluster *faults.Cluster) (nodes []Node) {
	for _, n := range cluster.Nodes() {
		nodes = append(nodes, Node{DataCentre: n.DataCentre, HTTP: n.HTTP, GRPC: n.GRPC, Admin: n.Admin, process: n.Process})
	}
	return nodes
}

// settings converts the plan for the result file.
func (p Plan) settings(system string, nodes []bench.Target) outcome.Settings {
	client := string(p.Load.Protocol)
	if p.Load.Protocol == bench.Unary {
		client = "unary" // the command-line name
	}
	s := outcome.Settings{
		System: system, Workload: p.Load.Mix.Name, Client: client, Clients: p.Load.Clients, Rate: p.Rate,
		People: p.Load.People, Seed: p.Load.Seed, Nodes: len(nodes), WarmUp: p.WarmUp.Seconds(), Measure: p.Measure.Seconds(),
		Freshness: "linearizable", Links: p.Links, Command: p.Command, NationalDensity: p.Load.NationalDensity,
		Years: p.Load.Years, HTTP: p.target(Node{}).HTTPVersion(),
	}
	if p.MaxAge > 0 {
		s.Freshness = "max-age=" + p.MaxAge.String()
	}
	if p.Running == nil {
		s.Shards, s.Replicas = p.Lab.Shards, min(p.Lab.Replicas, p.Lab.Nodes)
	}
	for _, n := range nodes {
		if !slices.Contains(s.DataCentres, n.DataCentre) {
			s.DataCentres = append(s.DataCentres, n.DataCentre)
		}
	}
	var faults []string
	for _, b := range p.Faults {
		faults = append(faults, fmt.Sprint(b))
	}
	s.Faults = strings.Join(faults, ", ")
	return s
}
