package faults

import (
	"testing"
	"time"
)

// TestBookings has a few slots booked at three real nodes, through the first faults of a schedule.
func TestBookings(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes")
	}
	c := Default(builtBinary(t))
	c.Shards, c.Dir = 2, t.TempDir()
	r, err := Bookings(t.Context(), c, BookingRun{Slots: 5, Clients: 8, For: 3 * time.Second})
	if err != nil || len(r.Findings) > 0 || r.Slots != 5 || r.Rebooked != 2 || r.Mailed != 5+2*2+2*r.Referrals {
		t.Errorf("%+v, %v", r, err)
	}
}
