package delivery

import (
	"testing"

	"vertebra/api/server/apitest"
)

// A node whose files were copied calls no webhook until an operator resumes them, even if it has seen no pause before.
func TestACopyPausesWebhooks(t *testing.T) {
	over := new(apitest.Cluster)
	d := &Deliverer{Cluster: over, tracker: newHookTracker()}
	expect := func(want bool, when string) {
		t.Helper()
		paused, err := d.paused(t.Context())
		_, listed, listErr := d.listHooks(t.Context(), "")
		if paused != want || listed != want || err != nil || listErr != nil {
			t.Errorf("%s: paused is %t (%v), and listed as %t (%v)", when, paused, err, listed, listErr)
		}
	}
	expect(false, "on the original")
	over.Copied.Store(true)
	expect(true, "on a copy")
	if resp, err := d.resume(t.Context(), Request{}); !resp.Paused || err != nil {
		t.Errorf("resuming: %+v, %v", resp, err)
	}
	expect(false, "after resuming")
}
