package scenarios

import (
	"strings"
	"testing"
	"time"
)

func TestOutages(t *testing.T) {
	for _, test := range []struct {
		count int
		want  string
	}{
		{1, "1 times: median 1s, longest 1s\n"},
		{4, "4 times: median 2.5s, longest 4s\n"},
		{100, "100 times: median 50.5s, longest 1m40s\n"},
		{0, ""},
	} {
		var outages Outages
		for i := range test.count {
			outages = append(outages, Outage{Took: time.Duration(test.count-i) * time.Second})
		}
		var text strings.Builder
		if err := outages.WriteText(&text); err != nil || text.String() != test.want {
			t.Errorf("%d: %q %v", test.count, text.String(), err)
		}
	}
}
