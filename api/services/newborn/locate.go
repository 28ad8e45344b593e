package newborn

import (
	"context"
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

// identity identifies the screening among the child's, given its publisher.
func (m *message) identity(publisher access.Caller) string {
	return m.name("sender", sender.Of(publisher))
}

// legacyScreening is a screening without an identity. Its key has the name of the publishing application.
type legacyScreening struct {
	key     record.Key
	written time.Time
}

// locate returns the child, and the key of the screening that the publisher's organisation has stored for the message,
// or else a free key. A screening stays under the number for which it was first sent, even after a merge.
func (c Config) locate(
	ctx context.Context, view people.ViewFunc, publisher access.Caller, m *message,
) (key record.Key, child people.Patient, err error) {
	identity := m.identity(publisher)
	var legacy []legacyScreening
	child, err = people.Resolve(ctx, view, publisher, m.Person, func(r record.Reader, holder people.Holder) error {
		for rec, err := range r.Scan(record.Subject(holder.Number), screenings.ID) {
			if err != nil {
				return err
			}
			if rec.Key.Rest == "" || rec.Key.Rest == overflowName {
				continue
			}
			at := screenings.Key(record.Subject(holder.Number), strings.Clone(rec.Key.Rest))
			fields := gjson.GetManyBytes(rec.Body, "identity", "results.0.category.0.coding.0.code")
			switch stored, event := fields[0].Str, fields[1].Str; {
			case stored == identity, stored == carriedIdentity(identity, at.Subject):
				key = at
			case stored == "" && (event == m.Event || event == ""):
				legacy = append(legacy, legacyScreening{at, time.UnixMicro(rec.Time)})
			}
		}
		return nil
	})
	if err != nil || key.Subject != "" {
		return key, child, err
	}
	for _, s := range legacy {
		writer, known, err := c.FindSender(ctx, s.key.Subject, publishOperation, s.written)
		if err != nil || known && sender.Of(writer) == sender.Of(publisher) && s.key.Rest == m.name(writer.Application) {
			return s.key, child, err
		}
	}
	return screenings.Key(record.Subject(m.Person), identity), child, nil
}
