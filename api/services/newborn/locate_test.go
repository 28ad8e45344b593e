package newborn

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestScreeningsAreScopedToTheOrganisation(t *testing.T) {
	bundle, err := fhir.ParseJSON([]byte(`{"entry":[{"resource":{"focus":[{"reference":"visit"}]}},
		{"fullUrl":"visit","resource":{"identifier":[{"value":"1"}]}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	m, _ := readMessage(service.PublishedMessage{Event: "nipe-outcome-1", Person: child, Bundle: bundle})
	first := access.Caller{Application: "shared", Organisation: "RR8"}
	colleague := access.Caller{Application: "other", Organisation: "RR8"}
	stranger := access.Caller{Application: "shared", Organisation: "RX1"}

	for _, c := range []struct{ legacy bool }{{false}, {true}} {
		shard := recordtest.New()
		config := Config{
			FindSender: func(context.Context, record.Subject, string, time.Time) (access.Caller, bool, error) {
				return first, true, nil
			},
		}
		locate := func(publisher access.Caller) record.Key {
			view := func(_ context.Context, _ record.Subject, fn func(record.Reader) error) error { return fn(shard) }
			stored, _, err := readScreenings(t.Context(), view, publisher, m)
			if err != nil {
				t.Fatal(err)
			}
			at, err := config.locate(t.Context(), stored, sender.Lineage{Own: sender.Of(publisher)}, m)
			if err != nil {
				t.Fatal(err)
			}
			return at.key
		}
		write := func(key record.Key, identity string) error {
			_, err := shard.Decide(child, record.RequestID{}, txn.Rule(child, func(tx *txn.Tx) error {
				return put(tx, key, screening{Identity: identity, Updated: time.Unix(1, 0)}, record.RequestID{})
			}))
			return err
		}

		key, identity, legacyKey := locate(first), m.identity(sender.Of(first)), screenings.Key(child, m.name(first.Application))
		if key == legacyKey {
			t.Errorf("%+v: a new screening has the legacy key", c)
		}
		if c.legacy {
			key, identity = legacyKey, ""
		}
		if err := write(key, identity); err != nil {
			t.Fatal(err)
		}
		beside := locate(stranger)
		if err := write(beside, m.identity(sender.Of(stranger))); err != nil || beside == key || locate(stranger) != beside {
			t.Errorf("%+v: another organisation has no screening of its own (%v)", c, err)
		}
		if locate(first) != key || locate(colleague) != key {
			t.Errorf("%+v: the organisation does not find its screening", c)
		}
		if err := write(beside, m.identity(sender.Of(first))); !errors.Is(err, alias.ErrContended) {
			t.Errorf("%+v: writing to another organisation's key: got %v", c, err)
		}
		carrier, copied := access.Caller{Organisation: "RJ1"}, screenings.Key(child, "copy")
		if err := write(copied, carriedIdentity(m.identity(sender.Of(carrier)), child)); err != nil || locate(carrier) != copied ||
			write(copied, m.identity(sender.Of(carrier))) != nil {
			t.Errorf("%+v: the organisation cannot correct the copy for a new identity (%v)", c, err)
		}
	}
}
