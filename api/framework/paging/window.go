package paging

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// PageBytes is the size of the items on a page. It keeps a response below the 4 MiB that gRPC clients accept by default.
const PageBytes = 3 << 20

// Window selects a page from items that arrive in any order. It holds only the items of the page.
type Window[T any] struct {
	after           string
	count, maxBytes int
	// entries is ordered by position, and bytes is the sum of their sizes.
	entries []entry[T]
	bytes   int
	// If more is set, end is the first position that does not fit.
	more bool
	end  string
}

type entry[T any] struct {
	position string
	size     int
	item     T
}

// NewWindow returns a Window for at most count items after a position. Their sizes add up to at most maxBytes, unless
// the first item alone is larger.
func NewWindow[T any](after string, count, maxBytes int) *Window[T] {
	return &Window[T]{after: after, count: count, maxBytes: maxBytes}
}

// EndsBefore reports whether the page is known to end before a position.
func (w *Window[T]) EndsBefore(position string) bool { return w.more && position >= w.end }

// Wants reports whether an item at a position can be on the page, so that the caller need not build the others.
func (w *Window[T]) Wants(position string) bool { return position > w.after && !w.EndsBefore(position) }

// Add offers an item. Of several with one position, the first is kept.
func (w *Window[T]) Add(position string, size int, item T) {
	if !w.Wants(position) {
		return
	}
	i, found := slices.BinarySearchFunc(w.entries, position, func(e entry[T], position string) int {
		return strings.Compare(e.position, position)
	})
	if found {
		return
	}
	w.entries, w.bytes = slices.Insert(w.entries, i, entry[T]{position, size, item}), w.bytes+size
	for n := len(w.entries); n > w.count || n > 1 && w.bytes > w.maxBytes; n-- {
		last := w.entries[n-1]
		w.more, w.end, w.bytes = true, last.position, w.bytes-last.size
		w.entries = slices.Delete(w.entries, n-1, n)
	}
}

// Items returns the items of the page in order.
func (w *Window[T]) Items() []T {
	items := make([]T, len(w.entries))
	for i, e := range w.entries {
		items[i] = e.item
	}
	return items
}

// More reports whether an item follows the page.
func (w *Window[T]) More() bool { return w.more }

// Last returns the position after which the next page starts.
func (w *Window[T]) Last() string {
	if len(w.entries) == 0 {
		return w.after
	}
	return w.entries[len(w.entries)-1].position
}

// NewestFirst returns the start of a position that sorts later times first. It has 16 characters.
func NewestFirst(t time.Time) string {
	return fmt.Sprintf("%016x", uint64(math.MaxInt64)-uint64(t.UnixMicro()))
}

// Descending returns the start of a position that sorts texts in reverse order. They must not contain a zero byte.
func Descending(text string) string {
	b := append([]byte(text), 0)
	for i := range b {
		b[i] = ^b[i]
	}
	return string(b)
}
