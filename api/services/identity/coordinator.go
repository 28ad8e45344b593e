package identity

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Coordinator is the name of the module that NewCoordinator returns.
const Coordinator = "life-events"

// NewCoordinator returns the module that reacts to life events.
func (c Config) NewCoordinator(env *service.Env) service.Module {
	s := newServer(c, env)
	return service.Module{
		Name:    Coordinator,
		Records: c.recordTypes(),
		Storage: service.Storage{Backfills: []service.Backfill{
			{Name: "merged-deaths", Table: record.Demographics, Update: backfillDeath},
		}},
		Hooks: service.Hooks{
			OnMutation: s.onMutation, Guard: s.fence, Admin: s.adminCalls(),
			Tasks: map[record.Table]service.Task{record.IdentityOperations: s.task, record.ChangeOrders: ordering.Task(env)},
		},
	}
}

// followUp is the part of a life event that lies in other shards. It is stored with the write that causes it.
type followUp struct {
	// OwnDeath means that the write recorded a death under the task's number, or merged a record that has one. That
	// death then counts even if the surviving record has none.
	OwnDeath bool `json:"ownDeath,omitempty"`
	// If set, UnmergedFrom is the number that the task's number was merged into, from MergedAt until this write.
	UnmergedFrom fhir.Number `json:"unmergedFrom,omitempty"`
	MergedAt     int64       `json:"mergedAt,omitempty"`
	// If set, Nominations lists the changes of nomination that may not have reached all records, oldest first.
	Nominations []people.NominationChange `json:"nominations,omitempty"`
	// If set, Alert describes a change that subscribers may need to learn of under other numbers.
	Alert *readChange `json:"alert,omitempty"`
}

var followUps = txn.Table[followUp]{ID: record.IdentityOperations}

// deathTask is the Rest of the follow-up of a death or a merge. That of an unmerge is unmergeTask and the Patient's
// version, and that of a record which is added under a merged number is additionTask.
const deathTask, unmergeTask, additionTask = "death", "unmerge/", "addition"

// schedule stores the follow-up, due now. Versions do not restart after a deletion, so that a late run of an earlier
// follow-up cannot end this one.
func (f followUp) schedule(tx *txn.Tx, n fhir.Number, rest string, now time.Time) {
	key := followUps.Key(record.Subject(n), rest)
	followUps.BlindPut(tx, key, max(tx.Version(key)+1, uint64(now.UnixMicro())), f, record.Due(now))
}

// onMutation is the OnMutation hook.
func (s *server) onMutation(tx *txn.Tx, patients []people.Change, now time.Time) error {
	for i := range patients {
		if err := s.onPatient(tx, &patients[i], now); err != nil {
			return err
		}
	}
	return s.onAddition(tx, now)
}

// onAddition schedules a follow-up for a transaction that adds a record under a merged number, if a death ends that kind
// of record. Such a transaction depends on its own Patient, but the death would be recorded under the surviving number.
func (s *server) onAddition(tx *txn.Tx, now time.Time) error {
	n := fhir.Number(tx.Subject())
	adds := slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool {
		if !s.endsAtDeath[w.Key.Table] || len(w.Body) == 0 {
			return false
		}
		version, tracked := tx.Tracked(w.Key)
		return tracked && version == 0
	})
	if !adds {
		return nil
	}
	if version, _ := tx.Tracked(people.Key(n)); version == 0 {
		return nil
	}
	patient, _, err := tx.Get(people.Key(n))
	if _, merged := people.SupersededBy(patient); merged {
		followUp{}.schedule(tx, n, additionTask, now)
	}
	return err
}

// onPatient adds the consequences of a new version of a Patient. It reads nothing for a new, living patient.
//
// The scans that end a patient's records miss one that commits just before the death, so the follow-up repeats them. A
// patient who is first loaded as dead needs none for that, which saves millions of tasks in a national load.
//
// A death and a merge may commit at the same time in different shards. The survivor's list of merged numbers is written
// before the merge, and is a precondition of the death, so at least one of the two follow-ups sees both.
func (s *server) onPatient(tx *txn.Tx, change *people.Change, now time.Time) (err error) {
	n, was, is := change.Number, &change.Before, &change.After
	if people.Erases(tx, n) {
		return nil
	}
	if was.Status.State == people.Invalidated {
		if err := rejectErased(tx, n); err != nil {
			return err
		}
	}
	if err := alertSubscribers(tx, change, now); err != nil {
		return err
	}
	moved := was.Status != is.Status
	death := is.Death()
	died := death.Dead && (moved || death != was.Death())
	if was.ID != 0 && is.Status.State == people.Live && !death.Dead {
		if err := s.onNomination(tx, change, now); err != nil {
			return err
		}
	}
	more := died
	if died && record.Subject(n) == tx.Subject() {
		if more, err = s.endAtDeath(tx, now); err != nil {
			return err
		}
	}
	if !died && !moved {
		return nil
	}
	more = more || died && was.ID != 0
	if died && !more {
		merged, err := people.MergeListOf(tx, n)
		if err != nil {
			return err
		}
		more = len(merged.Numbers) > 0
	}
	if more || is.Status.State == people.Superseded {
		followUp{OwnDeath: died}.schedule(tx, n, deathTask, now)
	}
	if !moved || was.ID == 0 {
		return nil
	}
	if err := dropDecision(tx, n); err != nil {
		return err
	}
	if was.Status.State != people.Superseded {
		return nil
	}
	merge, err := people.MergeOf(tx.Untracked(), n)
	followUp{UnmergedFrom: merge.Into, MergedAt: merge.At}.schedule(tx, n, unmergeTask+strconv.FormatUint(is.ID, 10), now)
	return err
}

// dropDecision removes the back office's decision about a number whose status another write changes. A new identity is
// final, so it rejects that write instead.
func dropDecision(tx *txn.Tx, n fhir.Number) error {
	switch former, err := isFenced(tx, n); {
	case err != nil:
		return err
	case former:
		return issues.InvalidatedResource()
	}
	if key := people.DecisionKey(n); !writes(tx, key) && tx.Version(key) != 0 {
		tx.Delete(key)
	}
	return nil
}

// writes reports whether the transaction has written a record.
func writes(tx *txn.Tx, key record.Key) bool {
	return slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool { return w.Key == key })
}

// endAtDeath is the service.EndFunc that runs those of all kinds of record.
func (s *server) endAtDeath(tx *txn.Tx, now time.Time) (more bool, err error) {
	for i := range s.Records {
		if end := s.Records[i].Life.EndAtDeath; end != nil {
			unfinished, err := end(tx, now)
			if err != nil {
				return false, err
			}
			more = more || unfinished
		}
	}
	return more, nil
}

// backfillDeath schedules the follow-up of a death for a merge that an earlier release made.
func backfillDeath(rec record.Record) (record.Subject, txn.Func) {
	into, merged := people.SupersededBy(rec)
	if !merged {
		return "", nil
	}
	return record.Subject(into), func(tx *txn.Tx) error {
		target, _, err := tx.Get(people.Key(into))
		_, chained := people.SupersededBy(target)
		if (chained || people.DeathOf(target.Body).Dead) && tx.Version(followUps.Key(tx.Subject(), deathTask)) == 0 {
			followUp{}.schedule(tx, into, deathTask, time.UnixMicro(target.Time))
		}
		return err
	}
}

// task runs an operation or a follow-up that has come due.
func (s *server) task(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	if key == operationKey(key.Rest) {
		return s.operationTask(r, key)
	}
	return func(ctx context.Context) service.Timer { return deleteTask(s.follow(ctx, s.env.Store, key)) }, nil
}

// deleteTask returns the timer that deletes a task, unless its work failed.
func deleteTask(failed error) service.Timer {
	return func(tx *txn.Tx, key record.Key, _ time.Time) error {
		tx.Delete(key)
		return failed
	}
}

// follow does the work of a follow-up, if it still exists.
func (s *server) follow(ctx context.Context, store service.Store, key record.Key) error {
	var f followUp
	var written int64
	err := store.View(ctx, key.Subject, func(r record.Reader) error {
		rec, found, err := r.Get(key)
		written = rec.Time
		if found {
			f, err = followUps.Value(rec)
		}
		return err
	})
	n := fhir.Number(key.Subject)
	switch {
	case err != nil || written == 0:
		return err
	case f.Alert != nil:
		return s.spreadAlerts(ctx, store, key, *f.Alert)
	case len(f.Nominations) > 0:
		return s.afterNominations(ctx, store, n, f.Nominations)
	case f.UnmergedFrom == "":
		return errors.Join(s.afterDeath(ctx, store, n, f.OwnDeath), spreadHolds(ctx, store, n))
	}
	// The alerts of the same write change the survivor too. Without an order, its history would depend on a race.
	alerts := followUps.Key(key.Subject, alertTask+strings.TrimPrefix(key.Rest, unmergeTask))
	if err := s.follow(ctx, store, alerts); err != nil {
		return err
	}
	return s.afterUnmerge(ctx, store, service.Unmerge{
		Number: n, From: f.UnmergedFrom, Since: time.UnixMicro(f.MergedAt), Until: time.UnixMicro(written),
	})
}

// afterDeath ends the open records under all numbers of n's patient, if that patient is dead.
func (s *server) afterDeath(ctx context.Context, store service.Store, n fhir.Number, ownDeath bool) error {
	var all []people.Holder
	dead := false
	err := people.ViewFunc(store.View).Each(ctx, n, func(r record.Reader, h people.Holder) error {
		all = append(all, h)
		patient, _, err := r.Get(people.Key(h.Number))
		dead = dead || (h.Into == "" || ownDeath && h.Number == n) && people.DeathOf(patient.Body).Dead
		return err
	})
	if err = ignoreCircle(err); err != nil || !dead {
		return err
	}
	for _, h := range all {
		err := s.repeat(ctx, store, h.Number, func(tx *txn.Tx, now time.Time) (bool, error) {
			// The number may have been unmerged, or the death withdrawn, since the numbers were read.
			patient, _, err := tx.Get(people.Key(h.Number))
			into, _ := people.SupersededBy(patient)
			alive := into == "" && !ownDeath && !people.DeathOf(patient.Body).Dead
			if err != nil || into != h.Into || alive {
				return false, err
			}
			return s.endAtDeath(tx, now)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// repeat runs end under one number until it has nothing more to do.
func (s *server) repeat(ctx context.Context, store service.Store, n fhir.Number, end service.EndFunc) (err error) {
	for more := true; more && err == nil; {
		now := s.env.Now()
		err = store.Update(ctx, record.Subject(n), func(tx *txn.Tx) (err error) {
			more, err = end(tx, now)
			return err
		})
	}
	return err
}

// ignoreCircle drops people.ErrCircle, which no retry resolves. The work then covers the numbers that were reached.
func ignoreCircle(err error) error {
	if errors.Is(err, people.ErrCircle) {
		return nil
	}
	return err
}
