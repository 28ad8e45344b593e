package synthea

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A report distinguishes at most maxTypes resource types, and lists at most maxReasons reasons for each.
const (
	maxTypes   = 200
	maxReasons = 20
)

// errUnsupported skips a resource whose type is never loaded.
var errUnsupported = errors.New("unsupported type")

// Report counts the loaded and skipped resources of each type.
type Report struct {
	// FirstPatient is the NHS number of the first patient that was loaded, if any.
	FirstPatient string
	counts       map[string]*count
}

type count struct {
	loaded, skipped int
	reasons         []reason
}

// reason counts the resources that were skipped with the same error.
type reason struct {
	text  string
	first origin
	count int
}

func (r Report) countOf(kind string) *count {
	if kind == "" || r.counts[kind] == nil && len(r.counts) >= maxTypes {
		kind = "other"
	}
	if r.counts[kind] == nil {
		r.counts[kind] = &count{}
	}
	return r.counts[kind]
}

func (r Report) skip(from origin, err error) {
	c := r.countOf(from.kind)
	c.skipped++
	if i := slices.IndexFunc(c.reasons, func(known reason) bool { return known.text == err.Error() }); i >= 0 {
		c.reasons[i].count++
	} else if len(c.reasons) < maxReasons && !errors.Is(err, errUnsupported) {
		c.reasons = append(c.reasons, reason{err.Error(), from, 1})
	}
}

// String returns a table of the counts, followed by the reasons for skipping resources of supported types.
func (r Report) String() string {
	const row = "%-26s %8v %8v\n"
	var table, reasons strings.Builder
	fmt.Fprintf(&table, row, "type", "loaded", "skipped")
	for _, kind := range slices.Sorted(maps.Keys(r.counts)) {
		c := r.counts[kind]
		fmt.Fprintf(&table, row, kind, c.loaded, c.skipped)
		for _, why := range c.reasons {
			fmt.Fprintf(&reasons, "skipped %d %s, first at %s:%d: %s\n",
				why.count, kind, why.first.file, why.first.line, why.text)
		}
	}
	return table.String() + reasons.String()
}
