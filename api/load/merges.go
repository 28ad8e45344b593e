package load

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// place is the position of a line in the input.
type place struct{ line, entry int64 }

// mergeLines remembers the lines that state a merge. A merge's target may come later in the input, so whether it leads
// to a valid record is known only when the load ends. It is safe for concurrent use.
type mergeLines struct {
	mu sync.Mutex
	// numbers holds the NHS number of each such line, and places the last such line of each number.
	numbers map[place]string
	places  map[string]place
}

// note records a line if it states a merge. It replaces an earlier line for the same patient.
func (m *mergeLines) note(l line) {
	number, merges := mergedNumber(l.text)
	if !merges {
		number = l.subject
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if earlier, found := m.places[number]; found {
		delete(m.numbers, earlier)
		delete(m.places, number)
	}
	at := (place{l.number, l.entry})
	if merges {
		m.numbers[at], m.places[number] = number, at
	}
}

// reject forgets a line that was left out.
func (m *mergeLines) reject(bad BadLine) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.numbers, place{bad.Line, bad.Entry})
}

// mergedNumber returns the NHS number of a Patient that is merged by pds.supersededBy or by a replaced-by link.
func mergedNumber(text []byte) (number string, merges bool) {
	if !bytes.Contains(text, []byte("supersededBy")) && !bytes.Contains(text, []byte("replaced-by")) {
		return "", false
	}
	root := gjson.ParseBytes(bytes.TrimPrefix(text, []byte("\ufeff")))
	patient := root
	if resource := root.Get("resource"); resource.Exists() {
		patient = resource
	}
	if root.Get("pds.supersededBy").Str == "" && !patient.Get(`link.#(type=="replaced-by")`).Exists() {
		return "", false
	}
	if n, ok := fhir.ReadNumber(patient.Get("id").Str); ok {
		return string(n), true
	}
	for _, identifier := range patient.Get("identifier").Array() {
		if n, ok := fhir.ReadNumber(identifier.Get("value").Str); ok && identifier.Get("use").Str != "old" {
			return string(n), true
		}
	}
	return "", false
}

// check reads the merged patients, and warns of each whom the server does not find. It returns only the error of ctx,
// because the load itself is complete.
func (m *mergeLines) check(ctx context.Context, client vertebrav1.LocatorClient, o Options) error {
	if len(m.numbers) == 0 {
		return nil
	}
	reads := &mergeReads{numbers: m.numbers, places: slices.SortedFunc(maps.Keys(m.numbers), func(a, b place) int {
		return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.entry, b.entry))
	})}
	o.Checkpoint, o.OnProgress = "", func(Summary) {}
	o.OnBad = func(bad BadLine) {
		bad.Reason = MergeWarning(bad.Reason)
		o.OnWarning(bad)
	}
	if _, err := send(ctx, client, reads, o, Checkpoint{}); err != nil && ctx.Err() == nil {
		o.OnWarning(BadLine{Reason: "cannot check that each merge leads to a valid record: " + err.Error()})
	}
	return ctx.Err()
}

// mergeReads is a lineSource that yields a read for each merge.
type mergeReads struct {
	numbers map[place]string
	places  []place
	sent    int64
}

func (r *mergeReads) next() (line, error) {
	if r.sent == int64(len(r.places)) {
		return line{}, io.EOF
	}
	at := r.places[r.sent]
	r.sent++
	return line{number: at.line, entry: at.entry, end: r.sent, check: r.numbers[at]}, nil
}

// watchedLines passes each line of another source to a function.
type watchedLines struct {
	lineSource
	watch func(line)
}

func (w watchedLines) next() (line, error) {
	l, err := w.lineSource.next()
	if err == nil {
		w.watch(l)
	}
	return l, err
}
