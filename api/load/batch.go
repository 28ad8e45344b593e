package load

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"
)

// batch is a sequence of lines sent as one message. A retry has the same id and contains only the pending lines.
type batch struct {
	id uint64
	// open holds the pending lines. Their subjects are distinct, because the server may apply one line and defer
	// another.
	open []line
	// bytes is the total size of the lines added to open.
	bytes int
	// end and endLine are the input position after the batch.
	end, endLine         int64
	loaded, vaccinations int64
	others, accesses     int64
	effects              Effects
	bad                  []BadLine
	// attempts counts the responses so far, for the backoff.
	attempts int
	// due is the next send time, or zero while the batch is in flight.
	due time.Time
}

// size counts pending and bad lines, since both use memory.
func (b *batch) size() int { return len(b.open) + len(b.bad) }

// fits reports whether the line may join the batch.
func (b *batch) fits(l line, o Options) bool {
	same := func(other line) bool { return other.subject == l.subject && l.subject != "" }
	return b.size() == 0 || b.size() < o.BatchLines && b.bytes+len(l.text) <= o.BatchBytes && !slices.ContainsFunc(b.open, same)
}

// readLines sends lines to out until EOF or the end of ctx. It returns only read errors.
func readLines(ctx context.Context, lines lineSource, out chan<- line) error {
	defer close(out)
	for {
		l, err := lines.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case out <- l:
		case <-ctx.Done():
			return nil
		}
	}
}

// cutBatches groups lines into batches until the input or ctx ends. If the input is slow, it sends partial batches.
func cutBatches(ctx context.Context, lines <-chan line, o Options, out chan<- *batch) {
	defer close(out)
	b := &batch{id: 1}
	for {
		l, more := b.grow(ctx, lines, out)
		if b.size() > 0 && !(more && b.fits(l, o)) {
			select {
			case out <- b:
			case <-ctx.Done():
				return
			}
			b = &batch{id: b.id + 1}
		}
		if !more {
			return
		}
		b.end, b.endLine = l.end, l.number
		if l.fault != "" {
			b.bad = append(b.bad, BadLine{l.number, l.entry, l.fault})
			continue
		}
		b.open = append(b.open, l)
		b.bytes += len(l.text)
	}
}

// grow returns the next line. While it waits, it offers the partial batch to out, and starts a new one if that is
// accepted.
func (b *batch) grow(ctx context.Context, lines <-chan line, out chan<- *batch) (l line, more bool) {
	select {
	case l, more = <-lines:
		return l, more
	default:
	}
	offer := out
	if b.size() == 0 {
		offer = nil
	}
	taken := *b
	select {
	case l, more = <-lines:
		return l, more
	case offer <- &taken:
		*b = batch{id: taken.id + 1}
	case <-ctx.Done():
		return line{}, false
	}
	select {
	case l, more = <-lines:
		return l, more
	case <-ctx.Done():
		return line{}, false
	}
}
