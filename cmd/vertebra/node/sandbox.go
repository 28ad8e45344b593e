package node

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/edge"
	"vertebra/api/server/registry"
	"vertebra/api/server/sandbox"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// sandboxHandler adds the sandbox API in front of the services. It is installed only by dev, never by serve.
func sandboxHandler(node *cluster.Node, over edge.Cluster, newRule func(record.Subject, txn.Func) sandbox.Rule, tokens access.Tokens, random io.Reader, s Settings,
	providerURL func() string, services http.Handler) http.Handler {
	generator := people.New(s.Seed)
	if s.Access == AccessStrict {
		tokens = nil // in strict mode, only /oauth2/token issues tokens
	}
	calls := sandbox.Handler(sandbox.Config{
		Cluster: over, NewRule: newRule, Seeders: api.Seeders(over), Store: sandboxStore{node}, Clock: sandboxClock{node}, Tokens: tokens, Random: random,
		Applications: sandboxRecords{over},
		Remember:     sandboxRecords{over}.remember,
		CheckAddress: s.InternalPorts.checkProvider,
		ProviderURL:  providerURL,
		Fault:        s.Fault,
		Restore:      s.Restore,
		Adult:        func(number fhir.Number) []byte { return generator.Adult(number).AppendLine(nil) },
		People: func(ctx context.Context, n int) ([]sandbox.Person, error) {
			return presentPeople(ctx, over, generator, s.Patients, n)
		},
	})
	// The sandbox API is unauthenticated, so block requests made by other sites in a developer's browser.
	calls = checkHostHeader(http.NewCrossOriginProtection().Handler(calls), s.isAllowedHost)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, sandbox.Prefix) {
			calls.ServeHTTP(w, r)
			return
		}
		services.ServeHTTP(w, r)
	})
}

// sandboxStore implements sandbox.Store for the whole cluster.
type sandboxStore struct{ node *cluster.Node }

// Reset implements sandbox.Store. Wiping is idempotent, so it is retried if a leader change hides the outcome.
func (s sandboxStore) Reset(ctx context.Context) error {
	for {
		err := s.node.Wipe(ctx, record.Applications, record.Issuers, record.Organisations, record.Tokens, record.Sessions, record.PseudonymKeys,
			record.AuditLogs, record.AuditBlocks, record.AuditIndexes, record.AuditSecrets,
			record.AuditChains, record.AuditManifests, record.AuditPages)
		if !errors.Is(err, base.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

// WaitVisible implements sandbox.Store. It runs the timers that seeding made due, such as duplicate detection, and waits
// until acknowledged writes are visible, and therefore searchable, on every node. Timers that need more than a minute
// continue in the background.
func (s sandboxStore) WaitVisible(ctx context.Context) error {
	if err := s.node.RunTimers(ctx); err != nil && !errors.Is(err, jobapi.ErrTimersLeft) {
		return err
	}
	return s.node.Settle(ctx)
}

// sandboxClock implements sandbox.Clock with the cluster clock.
type sandboxClock struct{ node *cluster.Node }

// Now implements sandbox.Clock.
func (c sandboxClock) Now() time.Time { return c.node.Now() }

// Advance implements sandbox.Clock.
func (c sandboxClock) Advance(ctx context.Context, d time.Duration) error {
	return c.node.AdvanceClock(ctx, d)
}

// Reset implements sandbox.Clock.
func (c sandboxClock) Reset(ctx context.Context) error { return c.node.ResetClock(ctx) }

// sandboxRecords stores the sandbox's applications and seed data in the control group.
type sandboxRecords struct{ cluster edge.Cluster }

// PutApplication implements sandbox.Applications.
func (s sandboxRecords) PutApplication(ctx context.Context, a sandbox.Application) error {
	scopes := append(api.ServiceScopes(), "bulk:export", "bulk:group")
	return registry.Registry{Cluster: s.cluster}.PutApplication(ctx, access.Client{APIKey: a.APIKey, Name: a.Name, Keys: a.Keys, Scopes: scopes})
}

// seededPeople returns the key of the record that lists the NHS numbers of seeded patients.
func seededPeople() record.Key {
	return record.Key{Subject: record.ControlPrefix + "seed/patients", Table: record.Seeds}
}

// remember adds NHS numbers to the list of seeded patients, up to as many as the sandbox can list.
func (s sandboxRecords) remember(ctx context.Context, made []fhir.Number) error {
	key, table := seededPeople(), txn.Table[[]fhir.Number]{ID: record.Seeds}
	return backend.Update(ctx, s.cluster, key.Subject, func(tx *txn.Tx) error {
		all, _, err := table.Get(tx, key)
		if err != nil {
			return err
		}
		for _, number := range made {
			if len(all) < sandbox.MaxListed && !slices.Contains(all, number) {
				all = append(all, number)
			}
		}
		table.Put(tx, key, all)
		return nil
	})
}

// remembered returns the seeded NHS numbers.
func (s sandboxRecords) remembered(ctx context.Context) (made []fhir.Number, err error) {
	key := seededPeople()
	err = backend.WithView(ctx, s.cluster, key.Subject, base.Freshness{}, func(v backend.View) (err error) {
		made, _, _, err = backend.Read[[]fhir.Number](v, key)
		return err
	})
	return made, err
}

// presentPeople returns up to n readable synthetic patients that a reset has not removed. Those loaded at startup come
// before seeded ones.
func presentPeople(ctx context.Context, over edge.Cluster, g *people.Generator, made, n int) (present []sandbox.Person, err error) {
	seeded, err := sandboxRecords{over}.remembered(ctx)
	if err != nil {
		return nil, err
	}
	for i := 0; i < made && len(present) < n; i++ {
		person := g.Person(i)
		if !person.Live || slices.Contains(seeded, person.Number) {
			continue
		}
		here, err := patientExists(ctx, over, record.Subject(person.Number))
		if err != nil {
			return nil, err
		}
		if !here {
			break // a reset removes all of them
		}
		present = append(present, personOf(person))
	}
	for _, number := range seeded[:min(len(seeded), n-len(present))] {
		present = append(present, personOf(g.Adult(number)))
	}
	return present, nil
}

// personOf converts a synthetic patient to an entry in the sandbox's list.
func personOf(p people.Person) sandbox.Person {
	return sandbox.Person{NHSNumber: string(p.Number), Family: p.Family, Given: p.Given, BirthDate: p.BirthDate}
}

func patientExists(ctx context.Context, over edge.Cluster, subject record.Subject) (bool, error) {
	view, err := over.View(ctx, subject, base.Freshness{})
	if err != nil {
		return false, err
	}
	defer view.Close()
	_, found, err := view.Get(record.Key{Subject: subject, Table: record.Demographics})
	return found, err
}
