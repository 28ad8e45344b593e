package main

import (
	"cmp"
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
			name, _, _ := strings.Cut(fields[0], "-")
			if !strings.HasSuffix(fields[i], "/op") {
				t.row("`"+name+"`", measurementName(fields[i]), value)
			}
		}
	}
	return t.String()
}

// measurementName describes the unit of a Go benchmark's metric to a reader.
func measurementName(unit string) string {
	names := map[string]string{
		"cpu-µs/timer":                 "CPU per timer, µs",
		"other-timer-max-ms":           "longest delay of another timer, ms",
		"write-p99-ms":                 "write p99, ms",
		"off-CPU-µs/read":              "CPU per read without tokens or the audit log, µs",
		"audit-CPU-µs/read":            "CPU per read with the audit log, µs",
		"tokens-CPU-µs/read":           "CPU per read with tokens, µs",
		"tokens+audit-CPU-µs/read":     "CPU per read with tokens and the audit log, µs",
		"tokens+audit+TLS-CPU-µs/read": "CPU per read with tokens, the audit log and TLS, µs",
		"direct-µs":                    "document fetched directly, µs",
		"proxied-µs":                   "document fetched through the proxy, µs",
		"read-while-stuck-µs":          "read beside stuck requests, µs",
		"read-µs":                      "read alone, µs",
		"median-ms":                    "latency, ms",
	}
	return cmp.Or(names[unit], unit)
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
