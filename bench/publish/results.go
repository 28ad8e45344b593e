package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"vertebra/bench/page"
)

// results reads a folder of raw results. Each method that returns a table adds its chart to charts, and any problem with
// its files to err.
type results struct {
	folder fs.FS
	charts map[string]string
	err    error
}

func newResults(folder fs.FS) *results { return &results{folder: folder, charts: map[string]string{}} }

func (r *results) text(name string) string {
	content, err := fs.ReadFile(r.folder, name)
	if err == nil && len(content) == 0 {
		err = fmt.Errorf("%s is empty", name)
	}
	r.err = errors.Join(r.err, err)
	return string(content)
}

// decode returns the content of the file name.json.
func decode[T any](r *results, name string) (value T) {
	if text := r.text(name + ".json"); text != "" {
		if err := json.Unmarshal([]byte(text), &value); err != nil {
			r.err = errors.Join(r.err, fmt.Errorf("%s.json: %w", name, err))
		}
	}
	return value
}

// table builds a Markdown table.
type table struct{ strings.Builder }

func newTable(headings ...any) *table {
	t := &table{}
	t.row(headings...)
	t.WriteString(strings.Repeat("|---", len(headings)) + "|\n")
	return t
}

// row adds a row.
func (t *table) row(cells ...any) {
	for _, cell := range cells {
		if value, ok := cell.(float64); ok {
			cell = page.Figure(value)
		}
		fmt.Fprintf(t, "| %v ", cell)
	}
	t.WriteString("|\n")
}

// minTailRequests is the number of requests that a published p99 needs, so that at least ten requests lie beyond it.
const minTailRequests = 1000

// tooFew replaces percentiles that would rest on fewer requests.
const tooFew = "too few"

// check reports a measurement that cannot be published, because requests failed or there are too few for a p99.
func (r *results) check(what string, requests, failed int64) {
	switch {
	case failed > 0:
		r.err = errors.Join(r.err, fmt.Errorf("%s: %d requests failed", what, failed))
	case requests < minTailRequests:
		r.err = errors.Join(r.err, fmt.Errorf("%s: %d requests are too few for a p99", what, requests))
	}
}

// percentiles returns the cell for a p50 and a p99.
func percentiles(p50, p99 float64) string { return page.Figure(p50) + " / " + page.Figure(p99) }

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
