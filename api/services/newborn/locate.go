package newborn

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/storage/record"
)

// publishOperation is the operation of the events service under which the audit log lists a message.
const publishOperation = "PublishMessage"

// identity identifies the screening among the child's, given the scope of its publisher.
func (m *message) identity(scope string) string { return m.name("sender", scope) }

// place is where a message is stored.
type place struct {
	key record.Key
	// identity is that of the organisation which first published the screening.
	identity string
	// outdated is set if the publisher has closed, and its successor has corrected the screening since the message.
	outdated bool
}

// storedScreening holds the fields of a screening that locate needs. Without an identity it is a legacy screening,
// whose key has the name of the publishing application.
type storedScreening struct {
	key              record.Key
	identity, event  string
	updated, written time.Time
	corrects         bool
}

// has reports whether the screening has an identity, or is the copy of one that has.
func (s storedScreening) has(identity string) bool {
	return s.identity == identity || s.identity == carriedIdentity(identity, s.key.Subject)
}

// readScreenings returns the child, and the screenings under all of the child's numbers.
func readScreenings(ctx context.Context, view people.ViewFunc, publisher access.Caller,
	m *message) (all []storedScreening, child people.Patient, err error) {
	child, err = people.Resolve(ctx, view, publisher, m.Person, func(r record.Reader, holder people.Holder) error {
		for rec, err := range r.Scan(record.Subject(holder.Number), screenings.ID) {
			if err != nil {
				return err
			}
			if rec.Key.Rest == "" || rec.Key.Rest == overflowName {
				continue
			}
			fields := gjson.GetManyBytes(rec.Body, "identity", "results.0.category.0.coding.0.code", "updated", "corrects")
			all = append(all, storedScreening{
				key:      screenings.Key(record.Subject(holder.Number), strings.Clone(rec.Key.Rest)),
				identity: fields[0].Str, event: fields[1].Str, updated: fields[2].Time(), corrects: fields[3].Bool(),
				written: time.UnixMicro(rec.Time),
			})
		}
		return nil
	})
	return all, child, err
}

// locate returns the place of the screening that the publisher's organisation has stored for the message. A correction
// may also find a predecessor's. Otherwise the place has a free key. A screening stays under the number for which it
// was first sent, even after a merge.
func (c Config) locate(ctx context.Context, all []storedScreening, lineage sender.Lineage, m *message) (place, error) {
	scopes := []string{lineage.Own}
	if m.corrects() {
		scopes = append(scopes, lineage.Inherited...)
	}
	for _, scope := range scopes {
		key, err := c.findScreening(ctx, all, scope, m)
		if err != nil {
			return place{}, err
		}
		if key.Subject != "" {
			return place{key: key, identity: m.identity(scope)}, nil
		}
	}
	identity := m.identity(lineage.Own)
	outdated := lineage.Successor != "" && slices.ContainsFunc(all, func(s storedScreening) bool {
		return s.has(m.identity(lineage.Successor)) && s.corrects && !s.updated.Before(m.updated())
	})
	return place{screenings.Key(record.Subject(m.Person), identity), identity, outdated}, nil
}

// findScreening returns the key of the screening that a scope has stored for the message, or the zero key.
func (c Config) findScreening(ctx context.Context, all []storedScreening, scope string,
	m *message) (record.Key, error) {
	identity := m.identity(scope)
	for _, s := range slices.Backward(all) {
		if s.has(identity) {
			return s.key, nil
		}
	}
	for _, s := range all {
		if s.identity != "" || s.event != m.Event && s.event != "" {
			continue
		}
		writer, known, err := c.FindSender(ctx, s.key.Subject, publishOperation, s.written)
		if err != nil {
			return record.Key{}, err
		}
		if known && sender.Of(writer) == scope && s.key.Rest == m.name(writer.Application) {
			return s.key, nil
		}
	}
	return record.Key{}, nil
}
