package deaths

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar"
)

var summerDeath = calendar.Date(2024, time.July, 1)

func TestSignOfLife(t *testing.T) {
	t.Parallel()
	for began, want := range map[string]bool{
		"": false, "2024-06-30": false, "2024-07-04": false, "2024-07-05": true,
		"2024-07-04T23:59:59+01:00": false, "2024-07-04T23:00:00Z": true, "2024-07-05T01:00:00+05:00": false,
		"2024-07": false, "2024-08": true, "2024": false, "2025": true,
	} {
		if got := isSignOfLife(began, summerDeath); got != want {
			t.Errorf("%q: %t", began, got)
		}
	}
}

func TestDistanceOfAnotherDateOfDeath(t *testing.T) {
	t.Parallel()
	for date, want := range map[string]bool{
		"": false, "2024-07-01": false, "2024-05-31": false, "2024-05-30": true, "2024-08-01": false, "2024-08-02": true,
		"2024-05": false, "2024-04": true, "2024-08": false, "2024-09": true, "2024": false, "2023": true,
	} {
		if got := isFarFrom(date, summerDeath); got != want {
			t.Errorf("%q: %t", date, got)
		}
	}
}
