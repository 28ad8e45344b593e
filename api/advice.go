package api

import (
	"context"
	"slices"
	"time"

	"vertebra/cluster/placement"
	"vertebra/consensus/pacing"
)

// Advise keeps the services' notes for the cluster's status up to date, until ctx is done. It must follow Open.
func (n *Node) Advise(ctx context.Context) {
	const (
		shortestPause = 5 * time.Second
		longestPause  = 10 * time.Minute
		timeout       = 30 * time.Second
		// pauseFactor makes the pauses follow the size of the cluster's data, so that the notes cost little.
		pauseFactor = 500
	)
	e := n.edge.Load()
	notes := make([][]string, len(e.services))
	for {
		var worked time.Duration
		for i, s := range e.services {
			if s.Hooks.Advise == nil {
				continue
			}
			began := time.Now()
			attempt, cancel := context.WithTimeout(ctx, timeout)
			latest, err := s.Hooks.Advise(attempt)
			cancel()
			if err == nil { // during an outage, which the status reports itself, the former notes stay
				notes[i] = latest
				worked += time.Since(began)
			}
		}
		var problems []placement.Problem
		for _, text := range slices.Concat(notes...) {
			problems = append(problems, placement.Problem{Severity: placement.Note, Text: text})
		}
		n.advice.Store(&problems)
		if !pacing.Sleep(ctx, min(max(shortestPause, pauseFactor*worked), longestPause)) {
			return
		}
	}
}
