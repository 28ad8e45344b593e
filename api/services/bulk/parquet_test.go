package bulk

import (
	"fmt"
	"strings"
	"testing"
)

func TestParquetWarnsOfOmittedValues(t *testing.T) {
	t.Parallel()
	withColumns := func(resourceType, prefix string, count int) segment {
		s := segment{List: outputList, Type: resourceType, Count: fileResources}
		for i := range 2 * count {
			s.addColumns(fmt.Appendf(nil, `{"%s%d":1}`, prefix, i%count))
		}
		return s
	}
	const tooMany, tooLong = "Observation omits values: a table has at most 1000 columns", "at most 120 bytes"
	for name, c := range map[string]struct {
		segments []segment
		want     string
	}{
		"at the limit":           {[]segment{withColumns("Observation", "a", maxColumns), withColumns("Patient", "b", maxColumns)}, ""},
		"the same columns twice": {[]segment{withColumns("Observation", "a", 600), withColumns("Observation", "a", 600)}, ""},
		"over it in one turn":    {[]segment{withColumns("Observation", "a", maxColumns+1)}, tooMany},
		"over it in two turns":   {[]segment{withColumns("Observation", "a", 600), withColumns("Observation", "b", 600)}, tooMany},
		"the longest path":       {[]segment{withColumns("Observation", strings.Repeat("a", maxPathBytes-1), 1)}, ""},
		"a longer path":          {[]segment{withColumns("Observation", strings.Repeat("a", maxPathBytes), 1)}, tooLong},
	} {
		got := parquetWarnings(c.segments)
		if c.want == "" && got != nil || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s: warnings %q, want %q", name, got, c.want)
		}
	}
}
