package registration

import (
	"cmp"
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const reasonDeath = "The patient has died"

// cancelAtDeath is the OnMutation hook. It cancels an open application in the transaction that records a death. If the
// patient has merged numbers, whose Tasks it cannot read, it also makes the guard record due.
func cancelAtDeath(tx *txn.Tx, now time.Time) error {
	n, writes := fhir.Number(tx.Subject()), tx.Pending().Writes
	at := slices.IndexFunc(writes, func(w record.Write) bool { return w.Key == people.Key(n) })
	if at < 0 || !people.DeathOf(writes[at].Body).Dead {
		return nil
	}
	if _, merged := people.SupersededBy(record.Record{Attributes: writes[at].Attributes}); merged {
		return nil
	}
	all, err := taskSet{}.refreshed(tx)
	if err != nil {
		return err
	}
	all.cancelApplications(tx, reasonDeath, now)
	merged, err := people.MergeListOf(tx.Untracked(), n)
	if len(merged.Numbers) > 0 {
		tx.Put(record.Write{Key: guardKey(tx.Subject()), Postings: []record.Posting{record.Due(now)}})
	}
	return err
}

// onDue handles a record that has come due: the guard after a death, an open Task at its deadline, or any other record at
// the end of its retention.
func (s *server) onDue(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
	rec, _, err := r.Get(key)
	if err != nil {
		return nil, err
	}
	status := fhir.StringField(rec.Body, "status")
	if key.Rest != "" && status != requested && status != inProgress {
		return func(context.Context) service.Timer { return deleteTask }, nil
	}
	return func(ctx context.Context) service.Timer {
		known := taskSet{}
		p, err := people.Resolve(ctx, s.env.Store.View, access.Caller{}, fhir.Number(key.Subject), known.add)
		change := func(tx *txn.Tx) error { return advance(tx, p.Holder, known, key.Rest, now) }
		if err == nil && key.Rest != "" && record.Subject(p.Number) == key.Subject {
			return func(tx *txn.Tx, _ record.Key, _ time.Time) error { return change(tx) }
		}
		if err == nil {
			err = s.env.Store.Update(ctx, record.Subject(p.Number), change)
		}
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			// The surviving number now has the newest version. An empty record remains, to delete the alias later.
			w := record.Write{Key: key, KeepHistory: key.Rest != ""}
			if key.Rest != "" {
				w.Postings = []record.Posting{retention(now)}
			}
			tx.Put(w)
			return err
		}
	}, nil
}

// advance fails an application, or marks a transfer as overdue, unless that Task has no deadline any more. If id is
// empty, it cancels the applications of a patient who has died.
func advance(tx *txn.Tx, survivor people.Holder, known taskSet, id string, now time.Time) error {
	all, err := known.refreshed(tx)
	if err = cmp.Or(err, rest.RequireUnchanged(tx, survivor)); err != nil {
		return err
	}
	if id == "" {
		rec, _, err := tx.Get(people.Key(survivor.Number))
		if people.DeathOf(rec.Body).Dead {
			all.cancelApplications(tx, reasonDeath, now)
		}
		return err
	}
	t := all[id]
	switch _, pending := t.deadline(); {
	case !pending:
	case t.kind() == application:
		t.withStatus(failed, fhir.Object("text", "The practice did not decide within 28 days")).save(tx, "", now)
	default:
		t.with("businessStatus", fhir.Object("text", "overdue")).save(tx, "", now)
	}
	return nil
}

// deleteTask deletes a Task, and its alias if the Task was created under this NHS number.
func deleteTask(tx *txn.Tx, key record.Key, _ time.Time) error {
	tx.Delete(key)
	if name := idName(key.Rest); name.InSlotOf(key.Subject) {
		return alias.Remove(tx, name, alias.Attempt{})
	}
	return nil
}

func deleteRecord(tx *txn.Tx, key record.Key, _ time.Time) error {
	tx.Delete(key)
	return nil
}
