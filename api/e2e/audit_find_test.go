package e2e

import (
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/edge"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage/record"
)

// busyCluster fails a search that scans too many blocks, as a real node does.
type busyCluster struct {
	*apitest.Cluster
	most int
}

func (c busyCluster) Search(ctx context.Context, q *index.Query, f base.Freshness) (edge.SearchResult, error) {
	found, err := c.Cluster.Search(ctx, q, f)
	if len(found.Matches) > c.most {
		return edge.SearchResult{}, base.ErrTooBroad
	}
	return found, err
}

// A time range that exceeds the scan limit is split into smaller searches, for patients and auditors. A range that
// cannot be split enough is an error.
func TestBroadAuditQueriesAreSplit(t *testing.T) {
	t.Parallel()
	inBubble(t, testBroadAuditQueriesAreSplit) // a slow search would return a partial response
}

func testBroadAuditQueriesAreSplit(t *testing.T) {
	over := busyCluster{&apitest.Cluster{Time: testDate()}, 7}
	over.Edit = apitest.Without(record.AuditIndexes) // only blocks from before the index are scanned
	l := openAuditLog(t, filepath.Join(t.TempDir(), "audit"))
	shipper := &archive.Shipper{Cluster: over, Log: l, Keep: 10000 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	const blocks = 100
	for i := range blocks {
		if err := l.Append(apitest.AccessAt(over.Time.Add(-time.Duration(i*i) * time.Minute))); err != nil { // back to a week ago
			t.Fatal(err)
		}
		if _, err := shipper.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	edge := auditedEdge(t, over, l)
	services := handlerOf(t, edge)
	base := serveInBubble(t, &http.Server{Handler: services})
	const own = "/access-record/FHIR/R4/AuditEvent?patient=9000000009"
	ask := func() (int, string) { return audited(t, "GET", base+own, "Authorization", "Bearer patient") }
	if status, body := ask(); status != 200 || gjson.Get(body, "total").Int() != blocks {
		t.Errorf("%d %.300s", status, body)
	}
	for _, question := range []string{`{"nhsNumber":"9000000009"}`, `{"user":"555254239107"}`, `{}`} {
		resp := askAccesses(t, edge, "auditor", question)
		events := strings.Split(resp.Body.String(), "\n")
		if resp.Code != 200 || len(events) < blocks || !strings.Contains(events[0], "2026-11-13T") || !strings.Contains(events[blocks-1], "2026-11-20T12:00:00") {
			t.Errorf("%s: %d, %d lines", question, resp.Code, len(events))
		}
	}
	over.most = 0
	edge = auditedEdge(t, over, l)
	if resp := askAccesses(t, edge, "auditor", `{"nhsNumber":"9000000009"}`); resp.Code != 503 || !strings.Contains(resp.Body.String(), "shorter time") {
		t.Errorf("%d %s", resp.Code, resp.Body.String())
	}
}

// A patient with 240 accesses in 40 hours can query one of those hours.
func TestAnHourOfManyAccesses(t *testing.T) {
	t.Parallel()
	inBubble(t, testAnHourOfManyAccesses) // a slow search would return a partial response
}

func testAnHourOfManyAccesses(t *testing.T) {
	over := &apitest.Cluster{Time: testDate()}
	l := openAuditLog(t, filepath.Join(t.TempDir(), "audit"))
	shipper := &archive.Shipper{Cluster: over, Log: l, Keep: 1000 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	for i := range 240 {
		if err := l.Append(apitest.AccessAt(over.Time.Add(time.Duration(i-240) * 10 * time.Minute))); err != nil {
			t.Fatal(err)
		}
		if _, err := shipper.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	services, err := auditedEdge(t, over, l).Handler()
	if err != nil {
		t.Fatal(err)
	}
	base := serveInBubble(t, &http.Server{Handler: services})
	const own = "/access-record/FHIR/R4/AuditEvent?patient=https://fhir.nhs.uk/Id/nhs-number%7C9000000009"
	for dates, want := range map[string]int{
		"&date=ge2026-11-18T21:00:00Z&date=le2026-11-18T22:00:00Z": 200,
		"&date=ge2026-11-18&date=le2026-11-20":                     400, // too many for one response
	} {
		if status, body := audited(t, "GET", base+own+dates, "Authorization", "Bearer patient"); status != want {
			t.Errorf("%s: %d %.300s", dates, status, body)
		}
	}
}
