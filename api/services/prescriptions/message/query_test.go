package message

import (
	"testing"
	"time"
)

func TestAuthoredOnCoversItsPrecision(t *testing.T) {
	for _, c := range []struct{ value, from, until string }{
		{"2026-03-02", "2026-03-02T00:00:00Z", "2026-03-02T23:59:59.999999999Z"},
		{"eq2026-02", "2026-02-01T00:00:00Z", "2026-02-28T23:59:59.999999999Z"},
		{"eq2026", "2026-01-01T00:00:00Z", "2026-12-31T23:59:59.999999999Z"},
		{"ge2026-03-02", "2026-03-02T00:00:00Z", ""},
		{"le2026-03", "", "2026-03-31T22:59:59.999999999Z"},
		{"2026-07-10", "2026-07-09T23:00:00Z", "2026-07-10T22:59:59.999999999Z"},
		{"2026-03-29", "2026-03-29T00:00:00Z", "2026-03-29T22:59:59.999999999Z"},
		{"2026-10-25", "2026-10-24T23:00:00Z", "2026-10-25T23:59:59.999999999Z"},
		{"2028-02", "2028-02-01T00:00:00Z", "2028-02-29T23:59:59.999999999Z"},
		{"2026-03-02T10:00:00+01:00", "2026-03-02T09:00:00Z", "2026-03-02T09:00:00.999999999Z"},
	} {
		q, err := ParseQuery(map[string][]string{"patient:identifier": {"9995000008"}, "authored-on": {c.value}})
		if err != nil {
			t.Errorf("%s: %v", c.value, err)
			continue
		}
		for _, bound := range [...]struct {
			got  time.Time
			want string
		}{{q.From, c.from}, {q.Until, c.until}} {
			if want, _ := time.Parse(time.RFC3339Nano, bound.want); !bound.got.Equal(want) {
				t.Errorf("%s: %s, want %s", c.value, bound.got, want)
			}
		}
	}
}
