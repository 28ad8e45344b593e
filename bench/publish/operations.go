package main

import (
	"errors"
	"strconv"
	"strings"
)

// operations lists the metrics that Go benchmarks report themselves. A line of their output has a name, a count of
// iterations, and pairs of a value and its unit.
func (r *results) operations() string {
	t := newTable("benchmark", "measurement", "value")
	for line := range strings.Lines(r.text("operations.txt")) {
		fields := strings.Fields(line)
		for i := 3; i < len(fields) && strings.HasPrefix(line, "Benchmark"); i += 2 {
			value, err := strconv.ParseFloat(fields[i-1], 64)
			r.err = errors.Join(r.err, err)
			if name, _, _ := strings.Cut(fields[0], "-"); !strings.HasSuffix(fields[i], "/op") {
				t.row("`"+name+"`", fields[i], value)
			}
		}
	}
	return t.String()
}
