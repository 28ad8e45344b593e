package operations

import (
	"testing"
	"time"
)

// A recall converts this time to a British day, so it must be the true instant and not the British clock marked as UTC.
func TestDispensingTimeHasTheBritishOffset(t *testing.T) {
	t.Parallel()
	for at, want := range map[time.Time]string{
		time.Date(2025, 6, 30, 22, 30, 0, 0, time.UTC): "2025-06-30T23:30:00+01:00",
		time.Date(2025, 1, 31, 23, 30, 0, 0, time.UTC): "2025-01-31T23:30:00Z",
		{}: "",
	} {
		if got := britishDateTime(at); got != want {
			t.Errorf("britishDateTime(%v) = %q, want %q", at, got, want)
		}
	}
}
