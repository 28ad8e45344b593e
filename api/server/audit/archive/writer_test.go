package archive_test

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/storage/record"
)

func TestWriterIsTheFirstAcceptedRequestAfterTheWrite(t *testing.T) {
	const patient = "9000000009"
	written := time.Now().Add(-time.Hour)
	over := &apitest.Cluster{Time: time.Now()}
	log := apitest.OpenLog(t, apitest.Files{}, filepath.Join(t.TempDir(), "audit"))
	for i, e := range []audit.Entry{
		{Organisation: "earlier", Operation: "Write", Status: 200, Subjects: []record.Subject{patient}},
		{Organisation: "reader", Operation: "Read", Status: 200, Subjects: []record.Subject{patient}},
		{Organisation: "rejected", Operation: "Write", Status: 403, Subjects: []record.Subject{patient}},
		{Organisation: "unrelated", Operation: "Write", Status: 200, Subjects: []record.Subject{"9000000017"}},
		{Organisation: "writer", Operation: "Write", Status: 200, Subjects: []record.Subject{patient}},
		{Organisation: "later", Operation: "Write", Status: 200, Subjects: []record.Subject{patient}},
	} {
		e.Time = written.Add(time.Duration(i-1) * time.Millisecond).UnixMicro()
		if err := log.Append(e); err != nil {
			t.Fatal(err)
		}
	}
	shipper := &archive.Shipper{Cluster: over, Log: log, Keep: 24 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	if _, err := shipper.Round(t.Context()); err != nil {
		t.Fatal(err)
	}
	for offset, want := range map[time.Duration]string{0: "writer", time.Second: "", -time.Hour: ""} {
		got, found, err := (&archive.Archive{Cluster: over}).Writer(t.Context(), patient, "Write", written.Add(offset))
		if got.Organisation != want || found != (want != "") || err != nil {
			t.Errorf("%v: got %q, %v, %v; want %q", offset, got.Organisation, found, err, want)
		}
	}
}
