package harness

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

// Plan is how a run is made.
type Plan struct {
	// Lab is the cluster to start; used when Running names none.
	Lab faults.Config
	// Running are nodes that are there already, and hold the people.
	Running []Node
	// Token is a bearer token for nodes that do not believe a gateway's headers.
	Token string

	Crowd bench.CrowdSettings
	// MaxAge is how old reads may be; 0 is linearizable.
	MaxAge time.Duration
	// Rate is the operations a second of an open loop; 0 is a closed loop.
	Rate float64
	// Flat ignores that a mix follows a day's curve.
	Flat bool
	// WarmUp passes before each phase is counted; Measure is then counted.
	WarmUp, Measure time.Duration
	// Settle is the longest wait for the duplicate checks that follow a large load.
	Settle time.Duration
	// Links are put between the data centres of the cluster once people are in it.
	Links []outcome.Link
	// Breakages befall the cluster during the first phase, and end with it.
	Breakages []faults.Breakage
	// Said is told in a line how the run goes; may be nil.
	Said func(line string)

	Environment outcome.Environment
	Command     []string
}

// Node is one that runs already.
type Node struct {
	DataCentre        string
	HTTP, GRPC, Admin string
}

// settings are the plan's, as a file has them.
func (p Plan) settings(system string, nodes []bench.Target) outcome.Settings {
	client := string(p.Crowd.Protocol)
	if p.Crowd.Protocol == bench.Unary {
		client = "unary" // as the command line has it
	}
	s := outcome.Settings{
		System: system, Workload: p.Crowd.Mix.Name, Client: client, Clients: p.Crowd.Clients, Rate: p.Rate,
		People: p.Crowd.People, Seed: p.Crowd.Seed, Nodes: len(nodes), WarmUp: p.WarmUp.Seconds(), Measure: p.Measure.Seconds(),
		Freshness: "linearizable", Links: p.Links, Command: p.Command,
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
	for _, b := range p.Breakages {
		faults = append(faults, fmt.Sprint(b))
	}
	s.Faults = strings.Join(faults, ", ")
	return s
}
