package main

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// metrics lists the metrics that Go benchmarks report themselves. A line of their output has a name, a count of
// iterations, and pairs of a value and its unit.
func (r *results) metrics(file string) string {
	t := newTable("benchmark", "measurement", "value")
	for line := range strings.Lines(r.text(file)) {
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

// groupResult matches a line of the benchmarks of large groups. It captures the group, its size, the request and the CPU
// time in milliseconds.
var groupResult = regexp.MustCompile(`BenchmarkDense(\S+)/(\d+)/(\S+?)(?:-\d+)?\s.*\s([\d.]+) cpu-ms/op`)

// groups shows each request about a small group beside the same request about a large one, which follows it in the file.
func (r *results) groups() string {
	t := newTable("group", "request", "small size", "CPU ms", "large size", "CPU ms")
	small := map[[2]string][]any{}
	for _, m := range groupResult.FindAllStringSubmatch(r.text("groups.txt"), -1) {
		cpu, err := strconv.ParseFloat(m[4], 64)
		r.err = errors.Join(r.err, err)
		if key := [2]string{m[1], m[3]}; small[key] == nil {
			small[key] = []any{m[1], m[3], m[2], cpu}
		} else {
			t.row(append(small[key], m[2], cpu)...)
		}
	}
	return t.String()
}
