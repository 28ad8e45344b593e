package retention

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/job"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// passEvery is the pause between two passes of the expiry.
const passEvery = 7 * 24 * time.Hour

// expiry is the progress of the job that applies the operators' periods. A pass reads every Patient, so a period also
// applies to the records that were stored before it was set. The job does not run while no period is set.
type expiry struct {
	Cursor   record.Cursor `json:"cursor"`
	LastPass time.Time     `json:"lastPass,omitzero"`
}

var expiries = txn.Table[expiry]{ID: record.Retention}

func expiryKey() record.Key { return expiries.Key(jobsSubject, "expiry") }

// isQuiet reports whether a record has not changed for a year. Nothing expires sooner, so that a mistyped date of death
// can be corrected before it deletes a living patient's records.
func isQuiet(rec record.Record, now time.Time) bool {
	return !calendar.AddYears(time.UnixMicro(rec.Time), 1).After(now)
}

// yearsDead returns the whole years since a patient's death. It is 0 unless the Patient is a quiet, surviving record with
// a date of death. A partial date counts as its last day.
func yearsDead(patient record.Record, now time.Time) int {
	_, merged := people.SupersededBy(patient)
	_, died, known := calendar.ParseDays(people.DeathOf(patient.Body).Day())
	if merged || !known || !isQuiet(patient, now) {
		return 0
	}
	return max(0, calendar.Age(died, calendar.DayOf(now), calendar.Years))
}

// expiryTask prepares a turn of the expiry.
func (s *server) expiryTask(r record.Reader) (service.Job, error) {
	progress, version, progressErr := expiries.Get(r, expiryKey())
	set, scheduleVersion, scheduleErr := schedules.Get(r, scheduleKey())
	return func(ctx context.Context) service.Timer {
		if len(set) == 0 {
			return saveTurn(expiries, version, progress, 0)
		}
		turn := expiryTurn{server: s, periods: set, scheduleVersion: scheduleVersion}
		if err := turn.run(ctx, &progress.Cursor); err != nil {
			return retry(err)
		}
		if progress.Cursor.Done() {
			return saveTurn(expiries, version, expiry{LastPass: s.env.Now().UTC()}, passEvery)
		}
		return saveTurn(expiries, version, progress, nextTurn)
	}, cmp.Or(progressErr, scheduleErr)
}

// expiryTurn is one turn of a pass, under one version of the schedule.
type expiryTurn struct {
	*server
	periods         periods
	scheduleVersion uint64
}

// run advances the cursor for up to turnTime.
func (t expiryTurn) run(ctx context.Context, at *record.Cursor) error {
	snapshots, shortest := t.env.Cluster.Snapshots(), slices.Min(slices.Collect(maps.Values(t.periods)))
	moment, err := snapshots.Moment(ctx)
	if err != nil {
		return err
	}
	_, err = job.Run(ctx, turnTime, func() (done bool, err error) {
		var dead []fhir.Number
		now := t.env.Now()
		next, err := snapshots.Walk(ctx, moment, *at, []record.Table{record.Demographics},
			func(subject record.Subject, r record.Reader) error {
				patient, _, err := r.Get(people.Key(fhir.Number(subject)))
				if err == nil && yearsDead(patient, now) >= shortest {
					dead = append(dead, fhir.Number(subject))
				}
				return err
			})
		for i := 0; i < len(dead) && err == nil; i++ {
			err = t.expire(ctx, dead[i], now)
		}
		if err != nil {
			return false, err
		}
		*at = next
		return at.Done(), background.Yield(ctx)
	})
	return err
}

// holding is what one of a dead patient's numbers holds.
type holding struct {
	number fhir.Number
	// version is that of the number's Patient, and counts has the number of records by setting.
	version uint64
	counts  map[string]int
}

// survey is what a patient holds under all numbers.
type survey struct {
	holdings []holding
	years    int
	held     bool
	// recent has the settings under which a record is not quiet.
	recent map[string]bool
}

// survey reads a patient's records of the kinds that have a period.
func (t expiryTurn) survey(ctx context.Context, n fhir.Number, now time.Time) (survey, error) {
	found := survey{recent: map[string]bool{}}
	err := people.ViewFunc(t.env.Store.View).Each(ctx, n, func(r record.Reader, h people.Holder) error {
		patient, _, patientErr := r.Get(people.Key(h.Number))
		holds, holdsErr := people.HoldsOf(r, h.Number)
		if h.Number == n {
			found.years = yearsDead(patient, now)
		}
		found.held = found.held || len(holds) > 0
		own := holding{h.Number, patient.Version, map[string]int{}}
		for _, kind := range t.Records {
			name := kind.Retention.Setting.Name
			if t.periods[name] == 0 {
				continue
			}
			for _, table := range kind.Tables() {
				for rec, err := range r.Scan(record.Subject(h.Number), table) {
					if err != nil {
						return err
					}
					own.counts[name]++
					found.recent[name] = found.recent[name] || !isQuiet(rec, now)
				}
			}
		}
		found.holdings = append(found.holdings, own)
		return cmp.Or(patientErr, holdsErr)
	})
	return found, err
}

// expire deletes a dead patient's records of each kind whose period is over, under all their numbers.
func (t expiryTurn) expire(ctx context.Context, n fhir.Number, now time.Time) error {
	found, err := t.survey(ctx, n, now)
	switch {
	case errors.Is(err, people.ErrCircle), err == nil && found.held:
		return nil
	case err != nil:
		return err
	}
	for _, own := range found.holdings {
		var tables []record.Table
		count := 0
		for _, kind := range t.Records {
			name := kind.Retention.Setting.Name
			if own.counts[name] > 0 && found.years >= t.periods[name] && !found.recent[name] {
				tables, count = append(tables, kind.Tables()...), count+own.counts[name]
			}
		}
		if count == 0 {
			continue
		}
		if err := t.delete(ctx, own, tables, count); err != nil {
			return err
		}
	}
	return nil
}

// delete deletes the records in some tables under one number, with their history. It stops if the schedule or the Patient
// has changed, or a hold has been placed.
func (t expiryTurn) delete(ctx context.Context, own holding, tables []record.Table, count int) error {
	subject := record.Subject(own.number)
	err := t.env.Store.View(ctx, jobsSubject, func(r record.Reader) error {
		_, version, err := schedules.Get(r, scheduleKey())
		if err == nil && version != t.scheduleVersion {
			return job.ErrSuperseded
		}
		return err
	})
	if err == nil {
		err = t.env.Server.AuditErasure(subject, count)
	}
	for deleted := count; deleted > 0 && err == nil; {
		err = t.env.Store.Update(ctx, subject, func(tx *txn.Tx) (err error) {
			deleted = 0
			if tx.Version(people.Key(own.number)) != own.version || tx.Version(people.HoldsKey(own.number)) != 0 {
				return nil
			}
			deleted, err = service.DeleteRecords(tx, tables, func(key record.Key) bool { return t.isRecent(tx, key) })
			if err != nil {
				return err
			}
			return purgeEmptied(tx, tables)
		})
	}
	return err
}

// isRecent reports whether a record must stay because it was written after the survey, or cannot be read.
func (t expiryTurn) isRecent(tx *txn.Tx, key record.Key) bool {
	rec, _, err := tx.Untracked().Get(key)
	return err != nil || !isQuiet(rec, t.env.Now())
}

// purgeEmptied purges the tables whose last records the transaction deletes. A later pass would not find a table that has
// only history, and a record that remains may depend on its history.
//
// Harmless: a purge drops only history, so a record that the scan misses stays.
func purgeEmptied(tx *txn.Tx, tables []record.Table) error {
	deleted := map[record.Table]int{}
	for _, w := range tx.Pending().Writes {
		deleted[w.Key.Table]++
	}
	for _, table := range tables {
		stored := 0
		for _, err := range tx.Untracked().Scan(tx.Subject(), table) {
			if err != nil {
				return err
			}
			if stored++; stored > deleted[table] {
				break
			}
		}
		if stored > 0 && stored == deleted[table] {
			tx.Purge(record.Purge{Scope: record.PurgeTable, Table: table})
		}
	}
	return nil
}
