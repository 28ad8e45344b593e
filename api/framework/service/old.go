package service

import (
	"context"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Adapters for rules that build their own mutations.

type oldRule = func(record.Reader) (record.Mutation, error)

type oldStore interface {
	OldChange(context.Context, record.Subject, oldRule) error
	OldDecide(context.Context, record.Subject, record.RequestID, oldRule) (*record.Outcome, error)
}

type oldCall interface {
	OldDecide(context.Context, record.Subject, record.RequestID, func(record.Reader) (fhir.Decision, error), ReplayFunc) (fhir.Answer, error)
	OldDecidePerson(context.Context, fhir.Number, record.RequestID, func(record.Reader, fhir.Number) (fhir.Decision, error), ReplayFunc) (fhir.Answer, error)
}

// OldTimer is a Timer that builds its own mutation.
type OldTimer func(record.Reader, record.Key, time.Time) (record.Mutation, error)

// New converts t.
func (t OldTimer) New(tx *txn.Tx, key record.Key, now time.Time) error {
	return tx.OldMerge(t(tx.Untracked(), key, now))
}

// OldJob is a Job with an OldTimer.
type OldJob func(context.Context) OldTimer

// OldTask is a Task with an OldJob.
type OldTask func(record.Reader, record.Key, time.Time) (OldJob, error)

// OldTimers converts timers.
func OldTimers(old map[record.Table]OldTimer) map[record.Table]Timer {
	all := map[record.Table]Timer{}
	for table, t := range old {
		all[table] = t.New
	}
	return all
}

// OldTasks converts tasks.
func OldTasks(old map[record.Table]OldTask) map[record.Table]Task {
	all := map[record.Table]Task{}
	for table, t := range old {
		all[table] = func(r record.Reader, key record.Key, now time.Time) (Job, error) {
			job, err := t(r, key, now)
			return func(ctx context.Context) Timer { return job(ctx).New }, err
		}
	}
	return all
}

// OldWrite converts a rule with a response.
func OldWrite(rule func(record.Reader) (fhir.Decision, error)) WriteFunc {
	return func(tx *txn.Tx) (fhir.Answer, error) {
		d, err := rule(tx.Untracked())
		return d.Answer, tx.OldMerge(d.Mutation, err)
	}
}

// OldProtection converts a protection.
func OldProtection(p func(record.Reader, record.Record) (record.Mutation, error)) Protection {
	return func(tx *txn.Tx, later record.Record) error { return tx.OldMerge(p(tx.Untracked(), later)) }
}

// OldOwed converts Backfill.Update.
func OldOwed(owed func(record.Record) (record.Subject, oldRule)) func(record.Record) (record.Subject, txn.Func) {
	return func(rec record.Record) (record.Subject, txn.Func) {
		subject, rule := owed(rec)
		return subject, txn.OldRule(rule)
	}
}

// OldChange is UpdateFunc for such rules.
type OldChange func(context.Context, record.Subject, oldRule) error

// OldSeeding is a Seeding with an OldChange.
type OldSeeding func(context.Context, OldChange) error

// OldSeeder converts a seeder.
func OldSeeder(old func(Seed) (OldSeeding, error)) Seeder {
	if old == nil {
		return nil
	}
	return func(s Seed) (Seeding, error) {
		store, err := old(s)
		return func(ctx context.Context, update UpdateFunc) error {
			return store(ctx, func(ctx context.Context, at record.Subject, rule oldRule) error {
				return update(ctx, at, txn.OldRule(rule))
			})
		}, err
	}
}

// OldService is the predecessor of Module.
type OldService struct {
	Name            string
	Prefix          string
	Since           int
	PerSecond       int
	Paths           []Path
	Words           fhir.Words
	Say             func(issue *fhir.Issue, unknown bool) error
	Plain           func(sent RequestInfo, status int, text, id string) (body []byte, contentType string)
	Form            func(sent RequestInfo, json []byte) (body []byte, contentType string)
	Unrouted        func(method, path string, allowed []string, identify func() (access.Caller, error)) error
	Types           []string
	Untyped         bool
	Large           map[string]int
	NoCorrelationID bool
	OnTrust         bool
	Access          access.Table
	Allow           func(operation string, caller access.Caller) error
	Capability      capability.Details
	PlainStatus     bool
	SMARTTypes      []string
	Errors          []ErrorMapping
	Storage
	Seed    func(Seed) (OldSeeding, error)
	Timers  map[record.Table]OldTimer
	Notices string
	Told    func(r record.Reader, e Event) ([]Notice, error)
	Follow  func(r record.Reader, m *record.Mutation, now time.Time) error
}

// OldRecipient has an inbox.
type OldRecipient interface{ Inbox() Inbox }

// OldHTTPServer has routes.
type OldHTTPServer interface {
	Routes() []Route
	Refusal(sent RequestInfo, err error, status int, text, id string) (body []byte, contentType string)
}
