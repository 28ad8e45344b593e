package e2e

import (
	"net/http"
	"testing"

	"vertebra/api/server/edge"
)

// readAllocations is the allocation budget of one patient read: the measured count, plus 25% for background work and
// the race detector. Unlike time, allocations do not depend on the machine. Justify any increase.
const readAllocations = 100

func TestReadAllocations(t *testing.T) {
	// Not parallel: it counts the allocations of the whole process.
	r := newRig(t, edge.Limits{})
	largePatient(t, r)
	edge, request := r.handler(t), readRequest("http://node")
	read := func() { edge.ServeHTTP(discard{http.Header{}}, request) }
	got := testing.AllocsPerRun(300, read)
	t.Logf("%.0f allocations a read", got)
	if got > readAllocations {
		t.Errorf("a read allocates %.0f times, more than %d", got, readAllocations)
	}
}
