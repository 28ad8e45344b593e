package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/storage/record"
)

// When searches are slow, each response returns promptly with a continuation point, and the pages together list each
// access once, newest first. This holds before and during indexing, and with late blocks. With a complete index, one
// response is enough.
func TestAccessRecordPaging(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		over := &apitest.Cluster{Time: testDate()}
		over.Edit = apitest.Without(record.AuditIndexes)
		looked := 0
		open := func(name string) (look func(ago time.Duration)) {
			l, err := audit.Open(audit.Options{FS: machineFiles{}, Dir: filepath.Join(t.TempDir(), name), Name: name,
				Secret: bytes.Repeat([]byte{1}, audit.SecretBytes), Random: rand.Reader, Now: time.Now})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = l.Close() })
			s := &archive.Shipper{Cluster: over, Log: l, Keep: 1e6 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
			return func(ago time.Duration) {
				looked++
				if err := l.Append(apitest.AccessAt(over.Time.Add(-ago))); err != nil {
					t.Fatal(err)
				}
				if _, err := s.Round(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		one, away := open("n1@ab"), open("n2@ab")
		for i := range 60 {
			one(time.Duration(60-i) * 3 * time.Hour)
		}
		edge := auditedEdge(t, busyCluster{over, 12}, openAuditLog(t, filepath.Join(t.TempDir(), "questions")))
		services := handlerOf(t, edge)
		ask := func() (responses int) {
			over.Before = func(_ context.Context, call string) error {
				if call == "Search" {
					time.Sleep(100 * time.Millisecond)
				}
				return nil
			}
			defer func() { over.Before = nil }()
			reported, before := map[string]bool{}, "3000"
			for next := "/access-record/FHIR/R4/AuditEvent?patient=9000000009&date=ge2026-11-01"; next != ""; responses++ {
				r := httptest.NewRequestWithContext(t.Context(), "GET", next, nil)
				r.Header.Set("Authorization", "Bearer patient")
				r.Header.Set("X-Request-ID", auditedID)
				w := httptest.NewRecorder()
				began := time.Now()
				services.ServeHTTP(w, r)
				body := w.Body.String()
				if took := time.Since(began); w.Code != 200 || took > 2*time.Second {
					t.Fatalf("%s: %d after %s: %s", next, w.Code, took, body)
				}
				next = gjson.Get(body, `link.#(relation="next").url`).String()
				if whole := gjson.Get(body, "total").Exists(); whole != (next == "") || whole == gjson.Get(body, `entry.#(search.mode="outcome").resource.issue.0.diagnostics`).Exists() {
					t.Fatalf("an answer that does not say whether it is all: %s", body)
				}
				for _, event := range gjson.Get(body, `entry.#.resource`).Array() {
					if event.Get("resourceType").String() != "AuditEvent" {
						continue
					}
					id, at := event.Get("id").String(), event.Get("recorded").String()
					if reported[id] || at > before {
						t.Errorf("%s of %s was told before, or comes behind %s", id, at, before)
					}
					reported[id], before = true, at
				}
			}
			if len(reported) != looked {
				t.Errorf("%d accesses told of %d", len(reported), looked)
			}
			return responses
		}
		if responses := ask(); responses < 3 {
			t.Errorf("%d answers without an index", responses)
		}
		over.Edit = nil
		one(0)
		for step := range 6 {
			indexStep(t, over, false)
			if step%2 == 1 {
				away(time.Duration(30+step) * time.Hour) // may be before or after the indexed range
				away(time.Duration(160+step) * time.Hour)
			}
			ask()
		}
		for range 3 {
			over.Time = over.Time.Add(time.Hour)
			for indexStep(t, over, false) {
			}
		}
		if responses := ask(); responses != 1 {
			t.Errorf("%d answers with the whole index", responses)
		}
	})
}
