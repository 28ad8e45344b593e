package identity

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/lab/property"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// The tables of a made-up kind of record, which a death deletes one at a time.
const orders, orderParts record.Table = 200, 201

var testNumbers = []fhir.Number{"9990000018", "9990000026", "9990000034", "9990000042"}

// world is a store in memory that runs the coordinator's hooks.
type world struct {
	service.Store
	*server
	t        interface{ Fatal(...any) }
	shard    *recordtest.FakeShard
	now      time.Time
	unmerges []service.Unmerge
}

func newWorld(t interface{ Fatal(...any) }) *world {
	w := &world{t: t, shard: recordtest.New(), now: time.Unix(1_800_000_000, 0)}
	life := &service.LifeEvents{
		EndAtDeath: func(tx *txn.Tx, _ time.Time) (bool, error) {
			ended := false
			for rec, err := range tx.Scan(tx.Subject(), orders) {
				if err != nil || ended {
					return true, err
				}
				tx.Delete(rec.Key)
				ended = true
			}
			return false, nil
		},
		AfterUnmerge: func(_ context.Context, _ service.Store, u service.Unmerge) error {
			w.unmerges = append(w.unmerges, u)
			return nil
		},
		Carry: func(context.Context, service.Store, *carry.Carrier, fhir.Number) error { return nil },
	}
	kind := service.RecordType{Table: orders, Auxiliary: []record.Table{orderParts}, Description: "orders", Life: life}
	w.server = newServer(Config{Records: service.Catalogue{}.With(nil, kind)},
		&service.Env{Store: w, Now: func() time.Time { return w.now }})
	w.Patients = unchangedPatients{}
	return w
}

func (w *world) View(_ context.Context, _ record.Subject, fn func(record.Reader) error) error {
	return fn(w.shard)
}

func (w *world) UpdateOnce(ctx context.Context, subject record.Subject, _ record.RequestID, fn txn.Func) (*record.Outcome, error) {
	return nil, w.Update(ctx, subject, fn)
}

// unchangedPatients leaves the versions of Patients as they are.
type unchangedPatients struct{ Patients }

func (unchangedPatients) Advance(_ *txn.Tx, above uint64) (uint64, error) { return above + 1, nil }

func (w *world) Update(_ context.Context, subject record.Subject, fn txn.Func) error {
	w.now = w.now.Add(time.Second)
	m, err := txn.Run(w.shard, subject, func(tx *txn.Tx) error {
		if err := errors.Join(fn(tx), w.fence(tx)); err != nil {
			return err
		}
		return w.runHook(tx)
	})
	m.Time = w.now.UnixMicro()
	if err != nil || m.IsZero() {
		return err
	}
	return w.shard.Apply(m)
}

func (w *world) runHook(tx *txn.Tx) error {
	patients, err := people.Changes(tx)
	return errors.Join(err, w.onMutation(tx, patients, w.now))
}

func (w *world) must(n fhir.Number, fn txn.Func) {
	if err := w.Update(context.Background(), record.Subject(n), fn); err != nil {
		w.t.Fatal(err)
	}
}

// patientWrite returns the transaction that writes a Patient.
func patientWrite(into fhir.Number, dead bool) txn.Func {
	return func(tx *txn.Tx) error {
		a := people.Attributes{AccessStatus: people.AccessStatus{Security: people.Unrestricted}}
		if into != "" {
			a.Status = people.Status{State: people.Superseded, MergedInto: into}
		}
		attributes, err := a.Bytes()
		tx.Put(record.Write{Key: people.Key(fhir.Number(tx.Subject())), KeepHistory: true, Attributes: attributes,
			Body: []byte(`{"deceasedBoolean":` + strconv.FormatBool(dead) + `}`)})
		return err
	}
}

// put writes a Patient, after listing its merge as a load does.
func (w *world) put(n, into fhir.Number, dead bool) {
	if into != "" {
		w.must(into, func(tx *txn.Tx) error {
			list, err := people.MergeListOf(tx, into)
			list.Numbers = append(list.Numbers, n)
			list.Put(tx)
			return err
		})
	}
	w.must(n, patientWrite(into, dead))
}

func (w *world) order(n fhir.Number, ids ...string) {
	w.must(n, func(tx *txn.Tx) error {
		for _, id := range ids {
			tx.Put(record.Write{Key: record.Key{Subject: tx.Subject(), Table: orders, Rest: id}, KeepHistory: true, Body: []byte("{}")})
		}
		return nil
	})
}

func (w *world) keys(n fhir.Number, table record.Table) (all []record.Key) {
	for rec := range w.shard.Scan(record.Subject(n), table) {
		all = append(all, rec.Key)
	}
	return all
}

// runTasks runs the follow-ups under some numbers.
func (w *world) runTasks(numbers ...fhir.Number) {
	for _, n := range numbers {
		for _, key := range w.keys(n, record.IdentityOperations) {
			job, err := w.task(w.shard, key, w.now)
			if err != nil {
				w.t.Fatal(err)
			}
			done := job(context.Background())
			w.must(n, func(tx *txn.Tx) error { return done(tx, key, w.now) })
		}
	}
}

func TestADeathEndsRecordsUnderExactlyThePatientsNumbers(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		into, dead := map[fhir.Number]fhir.Number{}, map[fhir.Number]bool{}
		survivor := func(n fhir.Number) fhir.Number {
			for into[n] != "" {
				n = into[n]
			}
			return n
		}
		for _, n := range testNumbers {
			w.put(n, "", false)
			w.order(n, "a", "b", "c")
		}
		for range rapid.IntRange(1, 8).Draw(t, "events") {
			n, other := rapid.SampledFrom(testNumbers).Draw(t, "n"), rapid.SampledFrom(testNumbers).Draw(t, "other")
			switch rapid.SampledFrom([]string{"death", "merge", "task"}).Draw(t, "event") {
			case "death":
				n = survivor(n)
				dead[n] = true
				w.put(n, "", true)
			case "merge":
				if into[n] == "" && survivor(other) != n {
					into[n] = other
					w.put(n, other, dead[n])
				}
			case "task":
				w.runTasks(n)
			}
		}
		w.runTasks(testNumbers...)
		for _, n := range testNumbers {
			anyDead := slices.ContainsFunc(testNumbers, func(m fhir.Number) bool { return dead[m] && survivor(m) == survivor(n) })
			if open := len(w.keys(n, orders)); dead[survivor(n)] && open != 0 || !anyDead && open != 3 {
				t.Fatalf("%s has %d orders after the merges %v and the deaths %v", n, open, into, dead)
			}
		}
	})
}

func TestADeathCountsWhenItsRecordIsMergedIntoALivingOne(t *testing.T) {
	w, a, b := newWorld(t), testNumbers[0], testNumbers[1]
	w.put(b, "", false)
	w.order(b, "a")
	w.put(a, b, true)
	w.runTasks(a)
	if len(w.keys(b, orders)) != 0 {
		t.Error("the survivor's order is still open")
	}
}

func TestBackfillCatchesUpOnDeathsBeforeTheUpgrade(t *testing.T) {
	w, a, b, c := newWorld(t), testNumbers[0], testNumbers[1], testNumbers[2]
	w.order(a, "a")
	w.order(c, "a")
	w.put(a, b, false)
	w.put(b, c, false)
	w.put(c, "", true)
	if len(w.keys(c, orders)) != 0 {
		t.Error("the death did not end the order in its own transaction")
	}
	for key := range w.shard.Records {
		if key.Table == record.IdentityOperations {
			delete(w.shard.Records, key) // releases before 0.4 stored no follow-up
		}
	}
	for _, n := range testNumbers {
		if subject, fn := backfillDeath(w.shard.Records[people.Key(n)]); fn != nil {
			w.must(fhir.Number(subject), fn)
		}
	}
	w.runTasks(testNumbers...)
	if len(w.keys(a, orders)) != 0 {
		t.Error("the order under the merged number is still open")
	}
}

func TestAnUnmergeListsWhatWasWrittenDuringTheMerge(t *testing.T) {
	w, a, b := newWorld(t), testNumbers[0], testNumbers[1]
	w.put(a, "", false)
	w.put(b, "", false)
	w.order(b, "before")
	w.put(a, b, false)
	since := w.now
	w.must(a, func(tx *txn.Tx) error {
		people.Decision{Kind: people.DecidedMerge, Other: b}.Put(tx)
		return nil
	})
	w.order(a, "own")
	w.order(b, "during", "changed later", "#index")
	w.put(a, "", false)
	until := w.now
	w.order(b, "after", "changed later")
	w.runTasks(a)
	var listed []string
	for _, key := range w.keys(a, record.IdentityNotes) { // the decision has gone
		it, _, _ := items.Get(w.shard, key)
		listed = append(listed, it.ID)
	}
	slices.Sort(listed)
	if !slices.Equal(listed, []string{"changed later", "during", "own"}) {
		t.Errorf("listed %q", listed)
	}
	if want := (service.Unmerge{Number: a, From: b, Since: since, Until: until}); len(w.unmerges) != 1 || w.unmerges[0] != want {
		t.Errorf("AfterUnmerge got %v, want %v", w.unmerges, want)
	}
}

func TestLoadingALivingPatientAddsNothing(t *testing.T) {
	w := newWorld(t)
	m, err := txn.Run(w.shard, record.Subject(testNumbers[0]), func(tx *txn.Tx) error {
		return errors.Join(patientWrite("", false)(tx), w.fence(tx), w.runHook(tx))
	})
	if err != nil || len(m.Reads) != 1 || len(m.Writes) != 1 {
		t.Errorf("%d reads and %d writes, %v", len(m.Reads), len(m.Writes), err)
	}
}

func TestFence(t *testing.T) {
	n := testNumbers[0]
	write := func(table record.Table, version uint64, request byte) txn.Func {
		return func(tx *txn.Tx) error {
			tx.BlindWrite(record.Write{Key: record.Key{Subject: tx.Subject(), Table: table}, Version: version})
			tx.SetOutcome(record.RequestID{request}, record.Outcome{Status: 200})
			return nil
		}
	}
	for name, c := range map[string]struct {
		fn                  txn.Func
		whileCopying, later bool // whether it passes
	}{
		"a record":                 {write(orders, 1, 0), false, false},
		"a client's deletion":      {write(orders, 0, 1), false, false},
		"an erasure":               {write(orders, 0, 0), false, true},
		"a task":                   {write(orderParts, 1, 0), false, true},
		"a kind that stays behind": {write(202, 1, 1), true, true},
		"a change of status":       {patientWrite(testNumbers[1], false), false, false},
		"the operation's own":      {procedure{id: "op"}.locked("", write(orders, 1, 0)), true, false},
	} {
		for holder, want := range map[string]bool{"op": c.whileCopying, "": c.later} {
			w := newWorld(t)
			w.put(n, "", false)
			w.must(n, func(tx *txn.Tx) error {
				people.Decision{Kind: people.DecidedNewIdentity}.Put(tx)
				locks.Put(tx, lockKey(tx.Subject()), lock{Operation: holder})
				return nil
			})
			if err := w.Update(t.Context(), record.Subject(n), c.fn); (err == nil) != want {
				t.Errorf("%s, with the lock held by %q: %v", name, holder, err)
			}
		}
	}
	w := newWorld(t)
	prepared, _ := txn.Run(w.shard, record.Subject(n), func(tx *txn.Tx) error { return errors.Join(write(orders, 1, 0)(tx), w.fence(tx)) })
	w.must(n, func(tx *txn.Tx) error {
		people.Decision{Kind: people.DecidedNewIdentity}.Put(tx)
		return nil
	})
	if err := w.shard.Apply(prepared); !errors.Is(err, recordtest.ErrCondition) {
		t.Errorf("a write that was prepared before the fence: %v", err)
	}
}
