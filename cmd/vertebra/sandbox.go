package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
	"vertebra/api/server/registry"
	"vertebra/api/server/sandbox"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// sandboxHandler puts the sandbox's calls in front of the services. Only dev has
// it: the node that serve starts knows nothing of the prefix.
func sandboxHandler(node *cluster.Node, over edge.Cluster, followed func(sandbox.Rule) sandbox.Rule, tokens access.Tokens, random io.Reader, s settings, services http.Handler) http.Handler {
	generator := people.New(s.Seed)
	if s.Access == accessStrict {
		tokens = nil // they come from /oauth2/token only
	}
	calls := sandbox.Handler(sandbox.Config{
		Cluster: over, Followed: followed, Seeders: api.Seeders(), Store: sandboxStore{node}, Clock: sandboxClock{node}, Tokens: tokens, Random: random,
		Applications: sandboxRecords{over},
		Remember:     sandboxRecords{over}.remember,
		Fault:        s.fault,
		Adult:        func(number fhir.Number) []byte { return generator.Adult(number).AppendLine(nil) },
		People: func(ctx context.Context, n int) ([]sandbox.Person, error) {
			return presentPeople(ctx, over, generator, s.Patients, n)
		},
	})
	// Whoever reaches the sandbox may use it, but for pages of elsewhere that a developer's browser has open.
	calls = askedByName(http.NewCrossOriginProtection().Handler(calls), s.leadsHere)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, sandbox.Prefix) {
			calls.ServeHTTP(w, r)
			return
		}
		services.ServeHTTP(w, r)
	})
}

// sandboxStore is the whole cluster's data as the sandbox empties it.
type sandboxStore struct{ node *cluster.Node }

// Reset implements sandbox.Store. Emptying twice is emptying once, so a leader that is lost
// in between only makes it take longer.
func (s sandboxStore) Reset(ctx context.Context) error {
	for {
		err := s.node.Wipe(ctx, record.Applications, record.Issuers, record.Organisations, record.Tokens, record.Sessions, record.PseudonymKeys,
			record.AuditLogs, record.AuditBlocks, record.AuditIndexes, record.AuditSecrets)
		if !errors.Is(err, cluster.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

// Settled implements sandbox.Store: what is visible is searchable, so that what is
// left to wait for is what the seed has made due, such as the search for duplicates, and that
// every node shows what is acknowledged. Timers that take more than a minute go on afterwards.
func (s sandboxStore) Settled(ctx context.Context) error {
	if err := s.node.RunTimers(ctx); err != nil && !errors.Is(err, cluster.ErrTimersLeft) {
		return err
	}
	return s.node.Settle(ctx)
}

// sandboxClock is the cluster's clock as the sandbox moves it.
type sandboxClock struct{ node *cluster.Node }

// Now implements sandbox.Clock.
func (c sandboxClock) Now() time.Time { return c.node.Now() }

// Advance implements sandbox.Clock.
func (c sandboxClock) Advance(ctx context.Context, d time.Duration) error {
	return c.node.AdvanceClock(ctx, d)
}

// Reset implements sandbox.Clock.
func (c sandboxClock) Reset(ctx context.Context) error { return c.node.ResetClock(ctx) }

// sandboxRecords keeps in the control group what a sandbox is told beside people.
type sandboxRecords struct{ cluster edge.Cluster }

// PutApplication implements sandbox.Applications.
func (s sandboxRecords) PutApplication(ctx context.Context, a sandbox.Application) error {
	scopes := append(api.ServiceScopes(), "bulk:export", "bulk:group")
	return registry.Registry{Cluster: s.cluster}.PutApplication(ctx, access.Client{APIKey: a.APIKey, Name: a.Name, Keys: a.Keys, Scopes: scopes})
}

// seededPeople is where the numbers are for which a seed had people made up.
func seededPeople() record.Key {
	return record.Key{Subject: record.ControlPrefix + "seed/patients", Table: record.Seeds}
}

// remember keeps the numbers until the next ones, or a reset.
func (s sandboxRecords) remember(ctx context.Context, made []fhir.Number) error {
	body, err := json.Marshal(made)
	if err != nil {
		return err
	}
	key := seededPeople()
	_, err = s.cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, _, err := v.Get(key)
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: old.Version}},
			Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: body}},
		}, err
	})
	return err
}

// remembered returns the numbers.
func (s sandboxRecords) remembered(ctx context.Context) (made []fhir.Number, err error) {
	key := seededPeople()
	view, err := s.cluster.View(ctx, key.Subject, cluster.Freshness{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if kept, found, err := view.Get(key); err != nil || !found {
		return nil, err
	} else if err := json.Unmarshal(kept.Body, &made); err != nil {
		return nil, fmt.Errorf("the sandbox's seeded people: %w", err)
	}
	return made, nil
}

// presentPeople returns up to n of the sandbox's made-up people who are there and
// can be read: a reset removes them. Those of the start come first, then those of a seed.
func presentPeople(ctx context.Context, over edge.Cluster, g *people.Generator, made, n int) (present []sandbox.Person, err error) {
	for i := 0; i < made && len(present) < n; i++ {
		person := g.Person(i)
		if !person.Live {
			continue
		}
		here, err := isHere(ctx, over, record.Subject(person.Number))
		if err != nil {
			return nil, err
		}
		if !here {
			break // they come and go together
		}
		present = append(present, personOf(person))
	}
	if len(present) == n {
		return present, nil
	}
	seeded, err := sandboxRecords{over}.remembered(ctx)
	for _, number := range seeded[:min(len(seeded), n-len(present))] {
		present = append(present, personOf(g.Adult(number)))
	}
	return present, err
}

// personOf is a person as the sandbox lists one.
func personOf(p people.Person) sandbox.Person {
	return sandbox.Person{NHSNumber: string(p.Number), Family: p.Family, Given: p.Given, BirthDate: p.BirthDate}
}

func isHere(ctx context.Context, over edge.Cluster, subject record.Subject) (bool, error) {
	view, err := over.View(ctx, subject, cluster.Freshness{})
	if err != nil {
		return false, err
	}
	defer view.Close()
	_, found, err := view.Get(record.Key{Subject: subject, Table: record.Demographics})
	return found, err
}
