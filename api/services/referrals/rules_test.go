package referrals

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const testPatient = "9990000018"

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// update runs a transaction that must succeed, and applies it.
func update(t *testing.T, shard *recordtest.FakeShard, subject record.Subject, fn txn.Func) record.Mutation {
	t.Helper()
	m, err := txn.Run(shard, subject, fn)
	if err != nil {
		t.Fatal(err)
	}
	shard.MustApply(t, m)
	return m
}

// statusOf returns the HTTP status for a rule's result.
func statusOf(err error) int {
	if issue, ok := errors.AsType[*fhir.Issue](err); ok {
		return issue.Status
	}
	if err != nil {
		return 500
	}
	return 200
}

func TestOnlyTheHolderChangesASlot(t *testing.T) {
	key := slotKey(party{Service: "1", Organisation: "X26"}, slotID(noon, [10]byte{}))
	held, busy := &holder{Appointment: "a", Until: noon}, &holder{Appointment: "a"}
	for name, c := range map[string]struct {
		before      *holder
		appointment string
		booked      bool
		want        *holder
	}{
		"book":                     {held, "a", true, busy},
		"book twice":               {busy, "a", true, busy},
		"abandon":                  {held, "a", false, nil},
		"cancel":                   {busy, "a", false, nil},
		"book after settling":      {nil, "a", true, nil},
		"book another's hold":      {held, "b", true, held},
		"cancel another's booking": {busy, "b", false, busy},
	} {
		shard := recordtest.New()
		update(t, shard, key.Subject, func(tx *txn.Tx) error {
			tx.Put(slot{record: record.Record{Key: key}, Start: noon, End: noon, Holder: c.before}.write())
			return nil
		})
		update(t, shard, key.Subject, endHold(key, c.appointment, c.booked))
		got, err := loadSlot(shard, key)
		if h := got.Holder; err != nil || (h == nil) != (c.want == nil) || h != nil && !h.Until.Equal(c.want.Until) {
			t.Errorf("%s: holder %+v, error %v; want %+v", name, h, err, c.want)
		}
	}
}

func TestSlotCountLimit(t *testing.T) {
	for _, c := range []struct{ stored, added, want int }{
		{maxSlots - 1, 1, 200}, {maxSlots - 1, 2, 422}, {maxSlots, 0, 200}, {maxSlots, -1, 200},
	} {
		shard := recordtest.New()
		update(t, shard, "slots", func(tx *txn.Tx) error { return countSlots(tx, c.stored) })
		if got := statusOf(countSlots(txn.Begin(shard, "slots"), c.added)); got != c.want {
			t.Errorf("%+v: status %d", c, got)
		}
	}
}

func TestDeathEndsOpenRecords(t *testing.T) {
	for _, c := range []struct {
		kind, status string
		start        time.Duration
		want         string
	}{
		{referral, "active", 0, "revoked"},
		{referral, "on-hold", 0, "revoked"},
		{referral, "completed", 0, "completed"},
		{appointment, "booked", time.Second, "cancelled"},
		{appointment, "booked", 0, "booked"},
		{appointment, "arrived", time.Hour, "arrived"},
	} {
		shard := recordtest.New()
		update(t, shard, testPatient, func(tx *txn.Tx) error {
			s := state{ID: "a", Number: testPatient, Kind: c.kind, Status: c.status, Start: noon.Add(c.start), Slot: "s"}
			return Config{}.save(tx, state{}, &s, noon)
		})
		m := update(t, shard, testPatient, func(tx *txn.Tx) error {
			_, err := Config{}.endAtDeath(tx, noon)
			return err
		})
		got, err := loadState(shard, testPatient, "a")
		if err != nil || got.Status != c.want || (len(m.Events) == 1) != (c.want != c.status) {
			t.Errorf("%+v: status %s, %d events, error %v", c, got.Status, len(m.Events), err)
		}
		task, _, err := taskTable.Get(shard, taskTable.Key(testPatient, "a"))
		if err != nil || (task.Free == "s") != (c.want == "cancelled") {
			t.Errorf("%+v: task %+v, error %v", c, task, err)
		}
		guarded := false
		for _, read := range m.Reads {
			guarded = guarded || read.Key == stateKey(testPatient, "")
		}
		if !guarded {
			t.Errorf("%+v: a concurrent new referral would not conflict", c)
		}
	}
}

func TestEncounterRetention(t *testing.T) {
	recent := slices.Repeat([]time.Duration{0}, maxContacts)
	for name, c := range map[string]struct{ ages, want []time.Duration }{
		"newest first": {[]time.Duration{time.Hour, 0}, []time.Duration{0, time.Hour}},
		"one expired":  {[]time.Duration{contactsKept, time.Hour}, []time.Duration{time.Hour}},
		"all expired":  {[]time.Duration{contactsKept}, nil},
		"too many":     {append([]time.Duration{time.Hour}, recent...), recent},
	} {
		shard := recordtest.New()
		for _, age := range c.ages {
			update(t, shard, testPatient, func(tx *txn.Tx) error { return addContacts(tx, noon, contact{Time: noon.Add(-age)}) })
		}
		got, _, err := contactTable.Get(shard, contactTable.Key(testPatient, ""))
		hasAge := func(c contact, age time.Duration) bool { return noon.Sub(c.Time) == age }
		if err != nil || !slices.EqualFunc(got, c.want, hasAge) {
			t.Errorf("%s: %v, error %v", name, got, err)
		}
	}
}

// The steps share one registry. An empty number deletes the entry.
func TestRegistryIdentifiersAreUnique(t *testing.T) {
	shard := recordtest.New()
	for i, c := range []struct {
		id, number string
		want       int
	}{
		{"a", "1", 200}, {"a", "1", 200}, {"b", "1", 409}, {"a", "2", 200}, {"b", "1", 200},
		{"b", "2", 409}, {"a", "", 200}, {"b", "2", 200}, {"b", "", 200},
	} {
		var entry *fhir.Value
		if c.number != "" {
			entry = fhir.Object("identifier", identifier(serviceSystem, c.number))
		}
		m, err := txn.Run(shard, registrySubject, func(tx *txn.Tx) error {
			_, err := services.replace(tx, c.id, entry, noon)
			return err
		})
		if statusOf(err) != c.want {
			t.Fatalf("step %d: error %v, want status %d", i, err, c.want)
		}
		shard.MustApply(t, m)
	}
	if len(shard.Records) != 0 {
		t.Errorf("%d records remain", len(shard.Records))
	}
}

func TestLastUpdatedAlwaysAdvances(t *testing.T) {
	for before, want := range map[string]string{
		"":                          "2030-01-01T12:00:00+00:00",
		"2030-01-01T11:59:59+00:00": "2030-01-01T12:00:00+00:00",
		"2030-01-01T12:00:00+00:00": "2030-01-01T12:00:00.001+00:00",
		"2031-01-01T12:00:00+00:00": "2031-01-01T12:00:00.001+00:00",
	} {
		s := state{LastUpdated: before}
		s.touch(noon)
		if s.LastUpdated != want {
			t.Errorf("after %q: %s, want %s", before, s.LastUpdated, want)
		}
	}
}
