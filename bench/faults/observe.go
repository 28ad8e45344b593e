package faults

import (
	"context"
	"fmt"
	"time"
)

// Endpoint is where clients find a node.
type Endpoint struct{ Node, Address string }

// Observation is what clients were told by a cluster. It can be kept as JSON, and judged again.
type Observation struct {
	Histories []History
	// Findings are those that were plain from one answer.
	Findings []Finding
}

// History is what clients were told of one person.
type History struct {
	// First is the name of version 1, and Born when that was acknowledged.
	First      string
	Born       time.Duration
	Operations []operation
}

// Observe sets clients to work on a cluster that the caller runs, breaks and heals itself. When healed is closed, all
// people are read through every node. Of the config it needs the seed and what concerns clients.
func Observe(ctx context.Context, c Config, nodes []Endpoint, healed <-chan struct{}) (o Observation, err error) {
	l := &lab{config: c}
	for _, n := range nodes {
		l.nodes = append(l.nodes, &node{id: n.Node, http: n.Address})
	}
	load := newLoad(l, c)
	if err := load.begin(ctx); err != nil {
		return Observation{Findings: load.findings}, err
	}
	working, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		select {
		case <-healed:
		case <-ctx.Done():
		}
	}()
	load.work(working)
	load.readAll(ctx)
	for _, s := range load.subjects.everybody() {
		o.Histories = append(o.Histories, History{s.first, s.born, s.history()})
	}
	o.Findings = load.findings
	return o, ctx.Err()
}

// Judge judges the histories, and returns how many operations they have. One that cannot be judged in time is a finding.
func (o Observation) Judge() (operations int, found []Finding) {
	l := &load{kept: map[string]int{}}
	l.add(o.Findings...)
	for i, h := range o.Histories {
		l.subjects.all = append(l.subjects.all, &subject{ordinal: i, first: h.First, born: h.Born, operations: h.Operations})
		operations += len(h.Operations)
	}
	var r Result
	if l.judge(&r); r.Undecided > 0 {
		l.add(Finding{"not judged", -1, fmt.Sprintf("%d histories", r.Undecided)})
	}
	return operations, l.findings
}
