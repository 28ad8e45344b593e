package main

import (
	"errors"
	"regexp"
	"strconv"
	"time"
)

// These match the lines that `vertebra bench matching` prints for a batch trace and for a kind of death registration.
var (
	traceLine        = regexp.MustCompile(`(?m)^by (.+?) +(\d+) rows, (\d+) found, (\d+) wrongly; (\d+) rows/s;.* by (\S+) MiB`)
	registrationLine = regexp.MustCompile(`(?m)^(.+?) +(\d+) sent, +(\d+) matched, (\d+) wrongly, (\d+) identical, ` +
		`back office +(\d+) .*; p50 (\S+), p99 (\S+)`)
)

// latencyCell parses a percentile of the report, which is a dash if it rests on too few requests.
func latencyCell(text string) (any, error) {
	if text == "-" {
		return text, nil
	}
	return time.ParseDuration(text)
}

// matching returns a table of the batch traces and a table of the death registrations.
func (r *results) matching() string {
	report := r.text("matching.txt")
	if !traceLine.MatchString(report) || !registrationLine.MatchString(report) {
		r.err = errors.Join(r.err, errors.New("matching.txt lacks the batch traces or the registrations"))
	}
	traces := newTable("batch trace by", "rows", "found", "wrong person", "rows/s", "memory growth, MiB")
	for _, m := range traceLine.FindAllStringSubmatch(report, -1) {
		traces.row(m[1], m[2], m[3], m[4], m[5], m[6])
	}
	deaths := newTable("death registration", "sent", "matched", "wrong person", "identical person", "back office",
		"p50 ms", "p99 ms")
	for _, m := range registrationLine.FindAllStringSubmatch(report, -1) {
		sent, sentErr := strconv.Atoi(m[2])
		median, medianErr := latencyCell(m[7])
		tail, tailErr := latencyCell(m[8])
		r.err = errors.Join(r.err, sentErr, medianErr, tailErr)
		deaths.row(m[1], sent, m[3], m[4], m[5], m[6], median, p99Cell(tail, sent))
	}
	return traces.String() + "\n" + deaths.String()
}
