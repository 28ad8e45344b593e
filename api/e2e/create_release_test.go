package e2e

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/server/edge"
)

// A create responds before it releases its claim. Meanwhile a retry gets the same patient, and a rival waits.
func TestCreateReleasesAfterResponding(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	releases := make(chan func(context.Context), 8)
	r.cluster.Deferred = func(task func(context.Context)) { releases <- task }
	base := r.serve(t).URL
	create := func(body, id string, header ...string) (status int, number, response string) {
		header = append(header, "X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D00"+id)
		status, _, response = ask(t, base, http.MethodPost, "/Patient", body, header...)
		return status, gjson.Get(response, "id").Str, response
	}

	status, number, body := create(newcomer, "1")
	if status != 201 || len(releases) != 1 || r.cluster.Writes() != 2 {
		t.Fatalf("%d after %d writes, with %d deferred: %s", status, r.cluster.Writes(), len(releases), body)
	}
	if status, again, body := create(newcomer, "1"); status != 201 || again != number {
		t.Errorf("a retry before the release: %d %s", status, body)
	}
	if status, _, body := create(newcomer, "2", "X-Sync-Wait", "0.25"); status < 400 {
		t.Errorf("a rival did not wait for the release: %d %s", status, body)
	}

	(<-releases)(t.Context())
	late := <-releases
	status, _, body = create(newcomer, "2")
	if status != 200 || !strings.Contains(body, number) {
		t.Errorf("a rival after the release: %d %s", status, body)
	}
	if len(releases) != 0 {
		t.Error("a rejected create deferred its release, which could end the claim of its retry")
	}

	twin := strings.Replace(newcomer, "Jayne", "Margaret", 1)
	if status, _, body := create(twin, "3"); status != 201 {
		t.Fatalf("a twin: %d %s", status, body)
	}
	writes := r.cluster.Writes()
	late(t.Context())
	if r.cluster.Writes() != writes {
		t.Error("a late release ended the claim of another request")
	}
}
