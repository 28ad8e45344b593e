package scenarios

import (
	"testing"

	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

// TestRestores takes one backup of three real nodes under faults, and restores it twice.
func TestRestores(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	c := faults.Default(binary.Path(t))
	c.Shards, c.Dir = 2, t.TempDir()
	r, err := Restores(t.Context(), c, 1)
	if err != nil || len(r.Findings) > 0 || r.Restored != 2 || r.People == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}
