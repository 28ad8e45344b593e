package recalls

import (
	"testing"
	"time"
)

func TestMissingVaccinations(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	written := &acknowledged{lots: map[string][]vaccinated{"lot": {{"a", at(1)}, {"b", at(3)}, {"c", at(5)}}}}
	for _, test := range []struct {
		name       string
		sent, asOf int64
		want       int
	}{
		{"acknowledged after both", 2, 2, 0},
		{"acknowledged between the request and asOf", 2, 4, 1},
		{"asOf before the request", 6, 2, 2},
	} {
		if got := written.missing("lot", []string{"a"}, at(test.sent), at(test.asOf)); got != test.want {
			t.Errorf("%s: %d missing, want %d", test.name, got, test.want)
		}
	}
}
