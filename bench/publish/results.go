package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/bench/outcome"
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

// tables returns the named tables, or all if there are no names, by the names of their regions.
func (r *results) tables(names ...string) map[string]string {
	builders := map[string]func() string{
		"growth": r.growth, "footprint": r.footprint, "services": r.services, "spine": r.spine,
		"wan": r.wan, "recovery": r.recovery, "background": r.background, "overload": r.overload,
		"peers": r.peers, "searches": r.searches, "groups": r.groups,
		"operations": func() string { return r.metrics("operations.txt") },
		"midnight":   func() string { return r.metrics("midnight.txt") },
		"centres":    r.centres,
		"capacity":   func() string { return r.text("capacity.md") },
		"density":    func() string { return r.text("density.md") },
		"shards":     func() string { return r.text("shards.md") },
		"population": r.population,
		"matching":   r.matching,
	}
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(builders))
	}
	tables := map[string]string{}
	for _, name := range names {
		if build := builders[name]; build != nil {
			tables[name] = build()
		} else {
			r.err = errors.Join(r.err, fmt.Errorf("there is no table %q", name))
		}
	}
	return tables
}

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

// row adds a row. It shows durations in milliseconds.
func (t *table) row(cells ...any) {
	for _, cell := range cells {
		switch v := cell.(type) {
		case float64:
			cell = page.Figure(v)
		case time.Duration:
			cell = page.Figure(milliseconds(v))
		}
		fmt.Fprintf(t, "| %v ", cell)
	}
	t.WriteString("|\n")
}

// minTailRequests is the number of requests that a published p99 needs, so that at least ten requests lie beyond it.
const minTailRequests = 1000

// p99Cell returns a p99 for a table, or a dash if it rests on too few requests.
func p99Cell[N int | int64 | float64](p99 any, requests N) any {
	if requests < minTailRequests {
		return "-"
	}
	return p99
}

// p99Of returns the cell for the p99 of a histogram.
func p99Of(h outcome.Histogram) any { return p99Cell(h.At(99), h.Count()) }

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// median returns the median of a figure over all items, or 0 if there are none.
func median[T any, F float64 | time.Duration](items []T, figure func(T) F) F {
	var values []F
	for _, item := range items {
		values = append(values, figure(item))
	}
	return outcome.Median(values)
}
