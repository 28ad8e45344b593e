package quality

import (
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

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
		"load":          {table: record.Demographics, body: `{}`, reads: 2, queued: 1},
		"serious issue": {table: record.Demographics, body: `{}`, request: record.RequestID{1}, reads: 1, events: 1},
		"deceased":      {table: record.Demographics, body: `{"deceasedBoolean":true}`, request: record.RequestID{1}, reads: 1},
	} {
		m, err := txn.Run(recordtest.New(), number, func(tx *txn.Tx) error {
			key := record.Key{Subject: number, Table: c.table}
			tx.BlindWrite(record.Write{Key: key, Version: 1, Attributes: attributes, Body: []byte(c.body)})
			tx.SetOutcome(c.request, record.Outcome{})
			return onMutation(tx, time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC))
		})
		if err != nil || len(m.Reads) != c.reads || len(m.Events) != c.events || len(m.Appends) != c.queued {
			t.Errorf("%s: %d preconditions, %d events, %d queued, %v", name, len(m.Reads), len(m.Events), len(m.Appends), err)
		}
	}
}
