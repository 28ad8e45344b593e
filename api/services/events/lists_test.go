package events_test

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// listStore holds the lists of one patient, and the records of the control group.
type listStore struct {
	t     *testing.T
	shard *recordtest.FakeShard
}

const listedPatient = "9990000018"

func (s listStore) run(subject record.Subject, fn txn.Func) {
	s.t.Helper()
	m, err := txn.Run(s.shard, subject, fn)
	if err != nil {
		s.t.Fatal(err)
	}
	if err := s.shard.Apply(m); err != nil {
		s.t.Fatal(err)
	}
}

// open creates a list, and returns the patient's membership without storing it.
func (s listStore) open(application, name string) events.Membership {
	s.t.Helper()
	m, err := events.ParseMembership(application, name, listedPatient)
	if err != nil {
		s.t.Fatal(err)
	}
	s.run(m.List.Subject(), func(tx *txn.Tx) (err error) {
		m.Generation, err = m.List.Create(tx)
		return err
	})
	return m
}

// mirror returns a mirror of an application's lists that receives no later changes.
func (s listStore) mirror(application string) *events.DeletedLists {
	rec, _, _ := s.shard.Get(events.ListsKey(application))
	var d events.DeletedLists
	d.Put(rec.Key, rec.Body)
	return &d
}

func (s listStore) expectStored(m events.Membership, want bool) {
	s.t.Helper()
	generation, found, err := m.Stored(s.shard, listedPatient)
	if err != nil {
		s.t.Fatal(err)
	}
	if got := found && generation == m.Generation; got != want {
		s.t.Errorf("%v is stored: %v, want %v", m, got, want)
	}
}

func TestListsOfOneApplicationDoNotLimitAnother(t *testing.T) {
	s := listStore{t, recordtest.New()}
	for i := range 100 {
		s.run(listedPatient, s.open("rota", fmt.Sprint("week-", i)).Add)
	}
	m := s.open("ambulance", "caseload")
	s.run(listedPatient, m.Add)
	s.expectStored(m, true)
}

// The previous release reads an array of names, and writes memberships without a body.
func TestListsKeepTheirFormatUntilOneIsDeleted(t *testing.T) {
	s := listStore{t, recordtest.New()}
	key := events.ListsKey("rota")
	s.run(key.Subject, func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: key, Body: []byte(`["ward"]`)})
		return nil
	})
	m := s.open("rota", "clinic")
	s.run(listedPatient, m.Add)
	names, _, _ := s.shard.Get(key)
	membership, _, _ := s.shard.Get(m.Key(listedPatient))
	if string(names.Body) != `["clinic","ward"]` || len(membership.Body) != 0 {
		t.Errorf("the names are %s, and the membership is %q", names.Body, membership.Body)
	}
}

func TestAddingRemovesOnlyTheMembershipsOfDeletedLists(t *testing.T) {
	s := listStore{t, recordtest.New()}
	kept, deleted, first := s.open("rota", "kept"), s.open("rota", "deleted"), s.open("rota", "again")
	for _, m := range []events.Membership{kept, deleted, first} {
		s.run(listedPatient, m.Add)
	}
	s.run(deleted.List.Subject(), deleted.List.Delete)
	s.run(first.List.Subject(), first.List.Delete)
	outdated := s.mirror("rota")
	second := s.open("rota", "again")
	s.run(listedPatient, second.Add)
	s.run(listedPatient, first.Add) // a request that the deletion has overtaken

	other := s.open("ambulance", "caseload")
	other.Deleted = outdated
	s.run(listedPatient, other.Add)
	s.expectStored(kept, true)
	s.expectStored(deleted, false)
	s.expectStored(second, true)
}

// The sandbox's reset deletes an application's record, so its generations begin again.
func TestListsAreNotDeletedAfterAReset(t *testing.T) {
	before := listStore{t, recordtest.New()}
	list := before.open("rota", "ward").List
	before.run(list.Subject(), list.Delete)
	mirror := before.mirror("rota")
	mirror.Put(events.ListsKey("rota"), nil)

	s := listStore{t, recordtest.New()}
	ward, clinic := s.open("rota", "ward"), s.open("rota", "clinic")
	clinic.Deleted = mirror
	s.run(listedPatient, ward.Add)
	s.run(listedPatient, clinic.Add)
	s.expectStored(ward, true)
}

// The control group goes back on its own, while the members stay in shards that keep running.
func TestReappliedDeletionsOfListsSpareTheOthers(t *testing.T) {
	live, restored := listStore{t, recordtest.New()}, listStore{t, recordtest.New()}
	members := map[string]events.Membership{}
	for _, name := range []string{"old-deleted", "old"} {
		members[name] = live.open("app", name)
		restored.open("app", name)
	}
	live.run(members["old"].List.Subject(), members["old-deleted"].List.Delete)
	members["new"], members["new-deleted"] = live.open("app", "new"), live.open("app", "new-deleted")
	live.run(members["old"].List.Subject(), members["new-deleted"].List.Delete)

	later, _, err := live.shard.Get(events.ListsKey("app"))
	if err != nil {
		t.Fatal(err)
	}
	later.Key = events.ListsKey("app")
	reapply := service.Protected(events.RecordTypes()...)[record.PatientLists].Reapply
	restored.run(later.Key.Subject, func(tx *txn.Tx) error { return reapply(tx, later) })
	for name, m := range members {
		deleted, err := m.List.IsDeleted(restored.shard, m.Generation)
		if err != nil {
			t.Fatal(err)
		}
		if deleted != strings.HasSuffix(name, "deleted") {
			t.Errorf("the list %q counts as deleted: %t", name, deleted)
		}
	}
}
