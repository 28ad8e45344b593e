package api_test

import (
	"net/http"
	"testing"

	"vertebra/api/server/edge"
)

// readAllocations is what a read of a person through the whole edge may allocate: what it
// does, and a quarter for what the cluster allocates meanwhile and the race detector adds.
// Time is no gate on a machine that others use; this is the part of a read's cost that is
// the same everywhere. Who raises it says why.
const readAllocations = 100

func TestReadAllocatesNoMoreThanItMay(t *testing.T) {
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
