package scenarios

import (
	"testing"

	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

// TestSubmit submits a file to three real nodes, and kills the node that processes it.
func TestSubmit(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	c := faults.Default(binary.Path(t))
	c.Shards, c.Dir = 2, t.TempDir()
	lines := 6000
	r, err := Submit(t.Context(), c, SubmitRun{Lines: lines, People: 200, Kill: true})
	if err != nil || len(r.Findings) > 0 || r.Held < lines*11/12 {
		t.Errorf("%+v, %v", r, err)
	}
}
