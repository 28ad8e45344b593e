package registration

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The reasons for which the server cancels an application. reasonInvalid must not reveal a new identity.
const (
	reasonDeath    = "The patient has died"
	reasonInvalid  = "The NHS number is no longer valid"
	reasonReplaced = "The patient has made a new application"
)

// followUpDelay is the time that a request has for its work under other numbers, before a timer repeats that work.
const followUpDelay = 5 * time.Second

// endApplications returns the function that cancels a patient's open applications. It leaves merged numbers to a sweep,
// because only that can see whether an earlier release stored a newer version elsewhere.
func endApplications(reason string) service.EndFunc {
	return func(tx *txn.Tx, now time.Time) (bool, error) {
		n := fhir.Number(tx.Subject())
		all, err := taskSet{}.refreshed(tx)
		if err != nil {
			return false, err
		}
		if open := slices.ContainsFunc(all.newestFirst(), task.isOpenApplication); open {
			patient, _, err := tx.Get(people.Key(n))
			if _, merged := people.SupersededBy(patient); merged || err != nil {
				scheduleSweep(tx, now)
				return false, err
			}
			all.cancelApplications(tx, n, reason, now)
		}
		merged, err := people.MergeListOf(tx.Untracked(), n)
		if len(merged.Numbers) > 0 {
			scheduleSweep(tx, now)
		}
		return false, err
	}
}

// replacement identifies an open application that one under another NHS number replaces.
type replacement struct {
	ID       string      `json:"id"`
	Survivor fhir.Number `json:"survivor"`
}

const replaceStep ordering.Kind[replacement] = "registration/replace"

// cancelReplaced applies a replaceStep.
func cancelReplaced(tx *txn.Tx, r replacement, now time.Time) error {
	all, err := taskSet{}.refreshed(tx)
	if t, found := all[r.ID]; found {
		taskSet{r.ID: t}.cancelApplications(tx, r.Survivor, reasonReplaced, now)
	}
	return err
}

// replaceSteps returns the steps that cancel the open applications under all numbers but one.
func (a applicant) replaceSteps(but record.Subject) (steps []ordering.Step) {
	for _, t := range a.tasks.newestFirst() {
		if t.isOpenApplication() && t.under != but {
			steps = append(steps, replaceStep.Under(fhir.Number(t.under), replacement{t.id, a.Number}))
		}
	}
	return steps
}

// scheduleSweep makes the guard record due.
func scheduleSweep(tx *txn.Tx, at time.Time) {
	tx.Put(record.Write{Key: guardKey(tx.Subject()), Postings: []record.Posting{record.Due(at)}})
}

// sweep cancels the applications, under any of a patient's numbers, that should no longer be open. It follows each
// application of a merged patient, which may have missed a death, or before release 0.6 another application.
func (s *server) sweep(ctx context.Context, n fhir.Number) error {
	known, err := loadApplicant(ctx, s.env.Store.View, nil, access.Caller{}, n)
	if err != nil {
		return err
	}
	now, replaced := s.env.Now(), false
	for _, t := range known.tasks.newestFirst() {
		if t.isOpenApplication() && known.reasonToCancel(replaced) != "" {
			err := s.env.Store.Update(ctx, t.under, func(tx *txn.Tx) error {
				a, err := known.reread(tx)
				if reason := a.reasonToCancel(replaced); err == nil && reason != "" {
					taskSet{t.id: a.tasks[t.id]}.cancelApplications(tx, a.Number, reason, now)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		replaced = replaced || t.kind() == application
	}
	return nil
}

// reasonToCancel returns why an application cannot stay open, or "". replaced says that there is a newer one.
func (a applicant) reasonToCancel(replaced bool) string {
	switch {
	case a.isDead():
		return reasonDeath
	case a.Invalidated:
		return reasonInvalid
	case replaced:
		return reasonReplaced
	}
	return ""
}

// onDue handles a record that has come due: the guard before a sweep, a pending change, an open Task at its deadline, or
// any other record at the end of its retention.
func (s *server) onDue(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	rec, _, err := r.Get(key)
	if err != nil {
		return nil, err
	}
	n, status := fhir.Number(key.Subject), fhir.StringField(rec.Body, "status")
	return func(ctx context.Context) service.Timer {
		switch {
		case key.Rest == "":
			err := s.sweep(ctx, n)
			return func(tx *txn.Tx, key record.Key, _ time.Time) error {
				tx.Put(record.Write{Key: key})
				return err
			}
		case isPendingChange(key):
			err := s.finishChange(ctx, key)
			return func(*txn.Tx, record.Key, time.Time) error { return err }
		case status != requested && status != inProgress:
			return deleteTask
		}
		known, err := loadApplicant(ctx, s.env.Store.View, nil, access.Caller{}, n)
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			if err != nil {
				return err
			}
			return advance(tx, known, key, now)
		}
	}, nil
}

// advance fails an application, or marks a transfer as overdue, unless that Task has no deadline any more.
func advance(tx *txn.Tx, known applicant, key record.Key, now time.Time) error {
	a, err := known.reread(tx)
	if err != nil {
		return err
	}
	t := a.tasks[key.Rest]
	switch _, pending := t.deadline(); {
	case t.under != key.Subject:
		// Another number has the newest version, with its own timer. An empty record remains, to delete the alias later.
		tx.Put(record.Write{Key: key, KeepHistory: true, Postings: []record.Posting{retention(now)}})
	case !pending:
	case t.kind() == application:
		t.withStatus(failed, fhir.Object("text", "The practice did not decide within 28 days")).save(tx, a.Number, "", now)
	default:
		t.with("businessStatus", fhir.Object("text", "overdue")).save(tx, a.Number, "", now)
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
