package faults

import "testing"

// TestSubmit has three real nodes store a file, and kills the one that works on it.
func TestSubmit(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes")
	}
	c := Default(builtBinary(t))
	c.Shards, c.Dir = 2, t.TempDir()
	r, err := Submit(t.Context(), c, SubmitRun{Lines: 6000, People: 200, Kill: true})
	if err != nil || len(r.Findings) > 0 || r.Held < 5500 {
		t.Errorf("%+v, %v", r, err)
	}
}
