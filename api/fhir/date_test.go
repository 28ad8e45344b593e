package fhir

import (
	"testing"
	"time"
)

// In summer, a day begins in Britain an hour before it does in UTC.
func TestIsFuture(t *testing.T) {
	for _, c := range []struct {
		date, now string
		future    bool
	}{
		{"2025-07-01", "2025-06-30T22:59:59Z", true},
		{"2025-07-01", "2025-06-30T23:00:00Z", false},
		{"2025-07-01T00:30:00", "2025-06-30T23:29:59Z", true},
		{"2025-07-01T00:30:00", "2025-06-30T23:30:00Z", false},
		{"2025-07-01T00:30:00+00:00", "2025-06-30T23:30:00Z", true},
		{"2025-07-01T00:30:00+01:00", "2025-06-30T23:30:00Z", false},
		{"2025-01-01", "2024-12-31T23:59:59Z", true},
		{"2025-01-01", "2025-01-01T00:00:00Z", false},
	} {
		d, ok := ParseDateTime(c.date)
		now, err := time.Parse(time.RFC3339, c.now)
		if !ok || err != nil || d.IsFuture(now) != c.future {
			t.Errorf("%s at %s: not %v, or no date", c.date, c.now, c.future)
		}
	}
}

// A period includes the whole of its last day.
func TestEndsBefore(t *testing.T) {
	for _, c := range []struct {
		start, end string
		before     bool
	}{
		{"2024-05-02", "2024-05-01", true},
		{"2024-05-01", "2024-05-01", false},
		{"2024-05-01T23:59:59", "2024-05-01", false},
		{"2024-05-02T00:00:00", "2024-05-01", true},
		{"2024-05-31", "2024-05", false},
		{"2024-06-01", "2024-05", true},
		{"2024-12-31", "2024", false},
		{"2025", "2024", true},
		{"2024-05-01T10:00:00Z", "2024-05-01T10:00:00Z", false},
		{"2024-05-01T10:00:00Z", "2024-05-01T09:59:59Z", true},
		{"2024-05-01T10:00:00", "2024-05-01T09:30:00Z", false},
		{"2024-05-01T23:00:00Z", "2024-05-01", true},
		{"2024-10-27T01:40:00+01:00", "2024-10-27T01:10:00Z", false},
		{"2024-10-27T01:10:00Z", "2024-10-27T01:40:00+01:00", true},
	} {
		start, _ := ParseDateTime(c.start)
		if end, _ := ParseDateTime(c.end); end.EndsBefore(start) != c.before {
			t.Errorf("from %s to %s: not %v", c.start, c.end, c.before)
		}
	}
}
