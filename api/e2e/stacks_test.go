package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/framework/txn"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// Limits on the depth of Vertebra's own stack frames, including generated code, when a PATCH starts its transaction
// function and when a GET reads its record. Shallow stacks keep a request easy to follow.
const (
	maxFramesToTransaction = 13
	maxFramesToRead        = 10
)

// TestCallsAreShallow samples the stacks of a serving node until one contains the target function.
func TestCallsAreShallow(t *testing.T) {
	// Not parallel: it reads the stacks of the whole process.
	node := clustertest.StartNode(t, cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: t.TempDir(), CacheBytes: 8 << 20})
	over := edge.NodeCluster{Node: node}
	seed, err := demographics.ParseSeed(put(numberByLetter["a"], "Smith").GetPutPerson().GetJson())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := over.Update(t.Context(), seed.Subject(), record.RequestID{}, txn.Rule(seed.Subject(), seed.Put)); err != nil {
		t.Fatal(err)
	}
	edge := newEdge(t, api.Config{Cluster: over, Random: &counter{}, Audit: &fakeAuditLog{}})
	handler := handlerOf(t, edge)
	for _, c := range []struct {
		method, reaches string
		most            int
	}{
		{http.MethodPatch, "vertebra/api/services/demographics.PatchRequest.Rule", maxFramesToTransaction},
		{http.MethodGet, "vertebra/storage.(*View).Get", maxFramesToRead},
	} {
		frames := stackOf(t, c.reaches, func() {
			r := httptest.NewRequest(c.method, "/personal-demographics/FHIR/R4/Patient/"+numberByLetter["a"], strings.NewReader(`{"patches":[]}`))
			r.Header = http.Header{"X-Request-Id": {"60E0B220-8136-4CA5-AE46-1D97EF59D068"}, "Content-Type": {"application/json-patch+json"}, "If-Match": {`W/"1"`}}
			handler.ServeHTTP(httptest.NewRecorder(), r)
		})
		t.Logf("%s:\n%s", c.method, strings.Join(frames, "\n"))
		if len(frames) > c.most {
			t.Errorf("%s stands in %d functions when it reaches %s, at most %d are wanted", c.method, len(frames), c.reaches, c.most)
		}
	}
}

var frame = regexp.MustCompile(`(?m)^vertebra/[a-z0-9/]+\.[^\n]*\)$`)

// stackOf repeats call until an HTTP handler goroutine is seen in the function reached, and returns Vertebra's frames
// from there up.
func stackOf(t *testing.T, reached string, call func()) (frames []string) {
	stop := make(chan struct{})
	var calls sync.WaitGroup
	for range 4 {
		calls.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					call()
				}
			}
		})
	}
	defer calls.Wait()
	defer close(stop)
	all := make([]byte, 4<<20)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
			if !strings.Contains(stack, "\n"+reached+"(") || !strings.Contains(stack, ".ServeHTTP(") {
				continue
			}
			frames = frame.FindAllString(stack, -1)
			at := slices.IndexFunc(frames, func(f string) bool { return strings.HasPrefix(f, reached+"(") })
			return slices.DeleteFunc(frames[at:], func(f string) bool { return strings.HasPrefix(f, "vertebra/api/e2e.") })
		}
	}
	t.Fatal(fmt.Sprint("no call was seen in ", reached))
	return nil
}
