package faults

import (
	"context"
	"fmt"
	"time"
)

// Endpoint is a node's ID and HTTP address.
type Endpoint struct{ Node, Address string }

// Observation holds the responses that clients received. It can be stored as JSON and checked later.
type Observation struct {
	Histories []History
	// Findings lists the violations that were evident from a single response.
	Findings []Finding
}

// History holds the operations on one patient.
type History struct {
	// First is the name of version 1, and Born when that was acknowledged.
	First      string
	Born       time.Duration
	Operations []operation
}

// Observe runs clients against a cluster that the caller starts, breaks and heals. Once healed is closed, it reads
// every patient through every node. It uses only the seed and the client settings of c.
func Observe(ctx context.Context, c Config, nodes []Endpoint, healed <-chan struct{}) (o Observation, err error) {
	l := &Lab{Config: c}
	for _, n := range nodes {
		l.Nodes = append(l.Nodes, &Node{ID: n.Node, HTTP: n.Address})
	}
	load := NewWorkload(l, c)
	if err := load.CreateSubjects(ctx); err != nil {
		return Observation{Findings: load.Findings}, err
	}
	working, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		select {
		case <-healed:
		case <-ctx.Done():
		}
	}()
	load.Work(working)
	load.readAll(ctx)
	for _, s := range load.subjects.list() {
		o.Histories = append(o.Histories, History{s.FirstValue, s.born, s.history()})
	}
	o.Findings = load.Findings
	return o, ctx.Err()
}

// Check checks the histories, and returns the number of operations and the findings. A check that times out is a
// finding.
func (o Observation) Check() (operations int, found []Finding) {
	l := &Workload{kept: map[string]int{}}
	l.add(o.Findings...)
	for i, h := range o.Histories {
		l.subjects.all = append(l.subjects.all, &Subject{ordinal: i, FirstValue: h.First, born: h.Born, operations: h.Operations})
		operations += len(h.Operations)
	}
	var r Result
	l.CheckHistories(&r)
	if r.Undecided > 0 {
		l.add(Finding{"not judged", -1, fmt.Sprintf("%d histories", r.Undecided)})
	}
	return operations, l.Findings
}
