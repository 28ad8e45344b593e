package archive_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	backups "vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Every kind of query has the same result, in the same order, wherever the entries are.
func TestQueriesDoNotChangeAsEntriesMove(t *testing.T) {
	r := newSealedRig(t)
	start := r.over.Time
	r.ship(200, 7*time.Second) // several pages
	r.pass(0)
	late := variedAccess(r.rng, start.Add(time.Minute), homePatient(0))
	check(t, r.shipper.Log.Append(late))
	must(r.shipper.Round(t.Context()))
	r.ship(10, 17*time.Minute)
	from, to := start.Add(50*time.Second), start.Add(4*time.Hour)
	results := func() (all [][]string) {
		for _, q := range []audit.Query{
			{}, {From: from, To: to}, {User: late.User}, {User: late.User, From: from, To: to},
			{Person: homePatient(0)}, {Person: homePatient(0), From: from, To: to},
		} {
			all = append(all, must(r.export(t.Context(), q)))
		}
		return append(all, must(r.accessRecord(t.Context(), homePatient(0))))
	}
	r.over.Time = r.over.Time.Add(time.Minute)
	r.fire(r.indexer.Due, audit.IndexKey(home)) // until the late block is indexed, it comes last for a patient
	r.fire(r.indexer.Due, audit.IndexKey(home))
	want := results()
	if len(want[0]) != 631 || len(want[2]) != 1 || len(want[4]) != 211 || len(want[6]) != 211 {
		t.Fatalf("the queries return %d, %d, %d and %d entries", len(want[0]), len(want[2]), len(want[4]), len(want[6]))
	}
	r.pass(day)
	if got := r.report(); got.Stored.Entries != 631 || !reflect.DeepEqual(results(), want) {
		t.Errorf("the results differ after sealing: %+v", got)
	}
	r.pass(365 * day)
	if len(objectsIn(r.dir)) > 0 || r.report().Stored.Entries != 631 {
		t.Error("entries have moved although no archive is named")
	}
	r.moveAll()
	if got := r.report(); got.Archived.Entries != 631 || !reflect.DeepEqual(results(), want) {
		t.Errorf("the results differ after moving: %+v", got)
	}
}

// A node that returns after a month repeats its last round, whose block has moved to the archive since.
func TestRepeatedRoundIsNotStoredAgain(t *testing.T) {
	r := newSealedRig(t)
	check(t, r.shipper.Log.Append(variedAccess(r.rng, r.over.Time, homePatient(0))))
	r.over.Applied = func(record.Mutation) error { return base.ErrOutcomeUnknown }
	if _, err := r.shipper.Round(t.Context()); err == nil {
		t.Fatal("the round finished")
	}
	r.over.Applied = nil
	r.moveAll()
	must(r.shipper.Round(t.Context()))
	if got := r.report(); got.Archived.Entries != 1 || got.Unsealed.Entries != 0 || len(got.Findings) > 0 {
		t.Errorf("%+v", got)
	}
}

// A recreated log reuses the keys of blocks that have been sealed.
func TestReusedKeysAreDistinguished(t *testing.T) {
	r := newSealedRig(t)
	for life := range 3 {
		r.remove(record.Record{Key: record.Key{Subject: record.ControlPrefix + "audit/n1@ab", Table: record.AuditLogs}})
		r.shipper = openShipper(t, r.over, t.TempDir(), "n1@ab")
		r.ship(1, time.Minute)
		for range 2 {
			if got := must(r.accessRecord(t.Context(), homePatient(0))); len(got) != life+1 {
				t.Fatalf("life %d: the patient sees %q", life, got)
			}
			r.pass(day)
		}
	}
}

// forgetfulStore acknowledges objects without storing them.
type forgetfulStore struct{ backups.Store }

func (forgetfulStore) Create(context.Context, string, []byte) error { return nil }

// unmountedStore loses its contents just before a write.
type unmountedStore struct {
	backups.Store
	dir string
}

func (s unmountedStore) Create(ctx context.Context, name string, content []byte) error {
	return errors.Join(os.RemoveAll(s.dir), s.Store.Create(ctx, name, content))
}

func TestEntriesStayUnlessTheArchiveHasThem(t *testing.T) {
	for _, unmount := range []bool{false, true} {
		r := newSealedRig(t)
		r.ship(2, time.Hour)
		must(r.ChangePlan(t.Context(), archive.PlanChange{Location: r.dir}))
		r.destinations.wrap = func(s backups.Store) backups.Store {
			if unmount {
				return unmountedStore{s, r.dir}
			}
			return forgetfulStore{s}
		}
		r.pass(89 * day)
		if problems := r.Objects.Problems(); len(problems) > 0 {
			t.Errorf("before the entries are old enough: %v", problems)
		}
		r.pass(2 * day)
		if got := r.report(); got.Stored.Entries != 6 || !r.hasProblem("cannot move") {
			t.Errorf("unmounted %t: %+v, problems %v", unmount, got, r.Objects.Problems())
		}
	}
}

// While the archive is away, the queries that need it fail, others work, and the status warns.
func TestArchiveIsAway(t *testing.T) {
	r := newSealedRig(t)
	r.ship(2, time.Hour)
	r.moveAll()
	recent := audit.Query{From: r.over.Time, To: r.over.Time.Add(day)}
	r.ship(1, time.Hour)
	elsewhere := filepath.Join(t.TempDir(), "copy")
	check(t, os.Rename(r.dir, elsewhere))
	r.pass(0)
	if !r.hasProblem("cannot read the audit archive " + r.dir) {
		t.Errorf("the status has %v", r.Objects.Problems())
	}
	_, all := r.export(t.Context(), audit.Query{})
	_, person := r.export(t.Context(), audit.Query{Person: homePatient(0)})
	_, patient := r.accessRecord(t.Context(), homePatient(0))
	for _, err := range []error{all, person, patient} {
		if _, isIssue := errors.AsType[*fhir.Issue](err); !isIssue || strings.Contains(err.Error(), r.dir) {
			t.Errorf("a query returned %v", err)
		}
	}
	if got, err := r.verify(t.Context(), archive.VerifyRequest{}); err == nil || len(got.Findings) > 0 {
		t.Errorf("verification returned %+v, %v", got, err)
	}
	if got := must(r.export(t.Context(), recent)); len(got) != 3 {
		t.Errorf("a recent query returned %d entries", len(got))
	}
	plan := must(r.ChangePlan(t.Context(), archive.PlanChange{Location: elsewhere}))
	r.pass(0)
	if got := must(r.export(t.Context(), audit.Query{})); len(got) != 9 || len(plan.Places) != 1 || r.hasProblem("audit") {
		t.Errorf("at the new location: %d entries, %+v, problems %v", len(got), plan, r.Objects.Problems())
	}
	check(t, os.Remove(objectsIn(elsewhere)[0]))
	if _, err := r.accessRecord(t.Context(), homePatient(0)); err == nil || !r.hasProblem("it is missing") {
		t.Errorf("without one object: %v, problems %v", err, r.Objects.Problems())
	}
}

// storedBytes returns the size of the audit log in the store, before the store's compression.
func (r *sealedRig) storedBytes() (size int) {
	const recordOverhead = 32
	for _, table := range []record.Table{
		record.AuditBlocks, record.AuditIndexes, record.AuditChains, record.AuditManifests, record.AuditPages,
	} {
		for _, rec := range r.records(table) {
			size += recordOverhead + len(rec.Key.Subject) + len(rec.Key.Rest) + len(rec.Attributes) + len(rec.Body)
		}
	}
	return size
}

// At three entries to a block, a sealed entry takes at most 100 bytes in the store. One that has moved leaves at most
// 30 there, and takes at most 100 in the archive.
func TestSizesOfMovedEntries(t *testing.T) {
	const blocks = 1500
	r := newSealedRig(t)
	var shippers []*archive.Shipper
	for i := range 3 {
		name := fmt.Sprintf("vertebra-%d@%016x", i, r.rng.Uint64())
		shippers = append(shippers, openShipper(t, r.over, t.TempDir(), name))
	}
	for range blocks {
		s := shippers[r.rng.IntN(len(shippers))]
		for range 3 {
			check(t, s.Log.Append(variedAccess(r.rng, r.over.Time, randomPerson(r.rng))))
		}
		r.over.Time = r.over.Time.Add(4 * time.Second)
		must(s.Round(t.Context()))
	}
	r.pass(day)
	sealed := r.storedBytes()
	r.moveAll()
	stored, archived := r.storedBytes(), 0
	for _, path := range objectsIn(r.dir) {
		archived += len(must(os.ReadFile(path)))
	}
	entries := int(r.report().Archived.Entries)
	t.Logf("%d entries take %d bytes in the store once sealed; after the move, %d there and %d in the archive",
		entries, sealed, stored, archived)
	if entries != 3*blocks || sealed > 100*entries || stored > 30*entries || archived > 100*entries {
		t.Error("the entries are too large, or have not all moved")
	}
}

func TestObjectsAreEncrypted(t *testing.T) {
	r := newSealedRig(t)
	r.ship(1, time.Hour)
	r.pass(day)
	page := r.records(record.AuditPages)[0].Body
	r.moveAll()
	if bytes.Contains(must(os.ReadFile(objectsIn(r.dir)[0])), page[:32]) {
		t.Error("the object contains its page in the clear")
	}
}

// Expiry leaves nothing but links, even if the archive is away at first. It does not hide an earlier removal.
func TestExpiry(t *testing.T) {
	for _, c := range []struct{ moved, removed bool }{{false, false}, {true, false}, {false, true}} {
		r := newSealedRig(t)
		expire := func() {
			for _, link := range r.records(record.AuditChains)[1:4] {
				r.fire(r.keeper.Due, link.Key)
			}
		}
		r.ship(3, time.Hour)
		r.pass(day)
		if c.moved {
			r.moveAll()
		}
		if c.removed {
			r.remove(r.records(record.AuditManifests)[0], r.records(record.AuditPages)[0])
		}
		expire()
		if got := r.report(); got.Expired.Entries > 0 {
			t.Errorf("%+v: entries have expired early: %+v", c, got)
		}
		r.over.Time = r.over.Time.Add(retention)
		check(t, os.Rename(r.dir, r.dir+"-away"))
		expire()
		expire()
		if r.hasProblem("cannot delete") != c.moved {
			t.Errorf("%+v: the status has %v", c, r.Objects.Problems())
		}
		check(t, os.Rename(r.dir+"-away", r.dir))
		if c.moved {
			expire()
			expire() // deletes the objects
		}
		r.pass(0)
		got := r.report()
		left := len(objectsIn(r.dir)) + len(r.records(record.AuditManifests)) + len(r.records(record.AuditPages)) +
			len(r.records(record.AuditIndexes)) - 2 // the header and the fence stay
		if left > 0 || (got.Expired.Entries == 9) == c.removed || (len(got.Findings) > 0) != c.removed {
			t.Errorf("%+v: %d objects and records are left: %+v", c, left, got)
		}
	}
}
