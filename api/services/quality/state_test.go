package quality

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	synthetic "vertebra/bench/people"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func runHook(tx *txn.Tx, now time.Time) error {
	patients, err := people.Changes(tx)
	if err != nil {
		return err
	}
	return onMutation(tx, patients, now)
}

func TestPatientWritesUpdateTheState(t *testing.T) {
	const number = "9990000018"
	attributes, err := people.Attributes{AccessStatus: people.AccessStatus{Security: people.Unrestricted}}.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		table                 record.Table
		body                  string
		request               record.RequestID
		reads, events, queued int
	}{
		"another table": {table: record.Coverages, body: `{}`},
		"load":          {table: record.Demographics, body: `{}`, reads: 3, queued: 1},
		"serious issue": {table: record.Demographics, body: `{}`, request: record.RequestID{1}, reads: 2, events: 1},
		"deceased":      {table: record.Demographics, body: `{"deceasedBoolean":true}`, request: record.RequestID{1}, reads: 2},
	} {
		m, err := txn.Run(recordtest.New(), number, func(tx *txn.Tx) error {
			key := record.Key{Subject: number, Table: c.table}
			tx.BlindWrite(record.Write{Key: key, Version: 1, Attributes: attributes, Body: []byte(c.body)})
			tx.SetOutcome(c.request, record.Outcome{})
			return runHook(tx, time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC))
		})
		if err != nil || len(m.Reads) != c.reads || len(m.Events) != c.events || len(m.Appends) != c.queued {
			t.Errorf("%s: %d preconditions, %d events, %d queued, %v", name, len(m.Reads), len(m.Events), len(m.Appends), err)
		}
	}
}

// An unmerge rules out a duplicate in a transaction that also writes the Patient.
func TestDuplicateIsRuledOutWithAPatientWrite(t *testing.T) {
	const number, separated, another = "9990000018", "9990000026", "9990000034"
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	attributes, err := people.Attributes{AccessStatus: people.AccessStatus{Security: people.Unrestricted}}.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range [][]fhir.Number{nil, {another}} {
		var before, after state
		before.setDuplicates(append([]fhir.Number{separated}, rest...), today(now))
		body, err := json.Marshal(before)
		if err != nil {
			t.Fatal(err)
		}
		store := recordtest.New(record.Record{Key: record.Key{Subject: number, Table: record.Quality}, Version: 1, Body: body})
		m, err := txn.Run(store, number, func(tx *txn.Tx) error {
			tx.BlindWrite(record.Write{Key: people.Key(number), Version: 1, Attributes: attributes, Body: []byte(`{}`)})
			tx.BlindWrite(record.Write{Key: people.NotDuplicateKey(number, separated), Version: 1})
			tx.SetOutcome(record.RequestID{1}, record.Outcome{})
			return runHook(tx, now)
		})
		at := slices.IndexFunc(m.Writes, func(w record.Write) bool { return w.Key.Table == record.Quality })
		if err != nil || at < 0 || json.Unmarshal(m.Writes[at].Body, &after) != nil {
			t.Fatalf("no state is written: %v", err)
		}
		if !slices.Equal(after.Duplicates, rest) || (after.Since[possibleDuplicate] != 0) != (rest != nil) {
			t.Errorf("the state is %s, want the duplicates %v", m.Writes[at].Body, rest)
		}
	}
}

// BenchmarkStateAfterWrite measures the assessment that every write of a Patient includes.
func BenchmarkStateAfterWrite(b *testing.B) {
	generator := synthetic.New(11)
	patients := make([]people.Version, 512)
	for i := range patients {
		patients[i].Fields = people.FieldsOf(generator.Person(i).Resource)
	}
	on := today(time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		state{}.after(&patients[i%len(patients)], on)
	}
}
