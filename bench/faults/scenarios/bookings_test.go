package scenarios

import (
	"testing"
	"time"

	"vertebra/bench/faults"
	"vertebra/lab/testenv"
)

// TestBookings books a few slots on three real nodes, during the first faults of a schedule.
func TestBookings(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	c := faults.Default(binary.Path(t))
	c.Shards, c.Dir = 2, t.TempDir()
	r, err := Bookings(t.Context(), c, BookingRun{Slots: 5, Clients: 8, For: 3 * time.Second})
	if err != nil || len(r.Findings) > 0 || r.Slots != 5 || r.Rebooked != 2 || r.Mailed != 5+2*2+2*r.Referrals {
		t.Errorf("%+v, %v", r, err)
	}
}
