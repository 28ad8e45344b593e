package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/cluster/placement"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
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

// hasPrescribers reports whether an application is registered with a scope that lets its users prescribe.
func (e *Edge) hasPrescribers(ctx context.Context) (bool, error) {
	applications, err := e.config.Cluster.ControlRecords(ctx, record.Applications)
	if err != nil {
		return false, err
	}
	prescribes := func(scope string) bool {
		return strings.HasSuffix(scope, ":fhir-prescribing") || strings.HasSuffix(scope, ":electronic-prescriptions")
	}
	for _, rec := range applications {
		application, err := txn.DecodeJSON[access.Client](rec)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(application.Scopes, prescribes) {
			return true, nil
		}
	}
	return false, nil
}
