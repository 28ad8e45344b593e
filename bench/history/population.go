package history

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"iter"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/load"
)

const (
	// prescriptionYears limits the span of prescriptions, because the service would have purged older ones.
	prescriptionYears = 2
	// versionsBlock and recordsBlock are how many patients' lines are interleaved. A loader waits between two lines that
	// must stay in order, so these should be far apart.
	versionsBlock, recordsBlock = 4096, 256
)

// Population is some patients with their history, as the NDJSON that `vertebra load` and `vertebra import` accept.
type Population struct {
	*Generator
	// The patients are those from First to just before End.
	First, End int
	Span       Span
	// If set, OmitSummaries reports the patients whose summary comes from elsewhere.
	OmitSummaries func(i int) bool
}

// Today returns the start of the current day in UTC, which is where a history usually ends.
func Today() time.Time { return time.Now().UTC().Truncate(day) }

// Write writes all patients, then their records, and then the accesses. Its memory does not grow with the population.
func (p Population) Write(ctx context.Context, w io.Writer) error {
	if err := p.WriteStored(ctx, w); err != nil {
		return err
	}
	return p.WriteAccesses(ctx, w)
}

// WriteStored is like Write, but omits the accesses.
func (p Population) WriteStored(ctx context.Context, w io.Writer) error {
	if err := p.interleave(ctx, w, versionsBlock, p.versions); err != nil {
		return err
	}
	return p.interleave(ctx, w, recordsBlock, p.records)
}

// WriteAccesses writes only the accesses.
func (p Population) WriteAccesses(ctx context.Context, w io.Writer) error {
	for line := range p.Accesses(p.First, p.End, p.Span) {
		if _, err := w.Write(append(line, '\n')); err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	return nil
}

// lines is a sequence of lines without newlines. It is not continued after an error.
type lines = iter.Seq2[[]byte, error]

func (p Population) versions(i int) lines {
	return func(yield func([]byte, error) bool) {
		versions, err := p.Patient(i).Versions(p.Span)
		if err != nil {
			yield(nil, err)
		}
		for _, line := range versions {
			if !yield(line, nil) {
				return
			}
		}
	}
}

func (p Population) records(i int) lines {
	return func(yield func([]byte, error) bool) {
		patient := p.Patient(i)
		if p.OmitSummaries == nil || !p.OmitSummaries(i) {
			for summary := range patient.Summaries(p.Span) {
				if !yield(summary, nil) {
					return
				}
			}
		}
		for pointer, err := range patient.Pointers(p.Span) {
			if !yield(pointer, err) {
				return
			}
		}
		recent := Years(prescriptionYears, p.Span.Until)
		if recent.From.Before(p.Span.From) {
			recent = p.Span
		}
		for prescription, err := range patient.Prescriptions(recent) {
			if !yield(patient.Line(prescription), err) {
				return
			}
		}
	}
}

// Line returns the line that loads one of the patient's prescriptions.
func (p *Patient) Line(prescription Prescription) []byte {
	var messages list
	for _, m := range prescription.Messages {
		messages = append(messages, object{"at", m.At.Format(time.RFC3339Nano), "body", m.Body})
	}
	return object{
		"resourceType", load.PrescriptionHistory, "id", prescription.ID, "nhsNumber", string(p.person.Number),
		"messages", messages,
	}.append(make([]byte, 0, 40<<10), false)
}

// interleave writes the lines of each block of patients in rounds: every patient's first line, then their second, and
// so on.
func (p Population) interleave(ctx context.Context, w io.Writer, block int, of func(i int) lines) error {
	out := bufio.NewWriterSize(w, 1<<18)
	for first := p.First; first < p.End; first += block {
		var sources []*source
		for i := first; i < min(first+block, p.End); i++ {
			s := &source{}
			s.next, s.stop = iter.Pull2(of(i))
			sources = append(sources, s)
		}
		if err := writeRounds(ctx, out, sources); err != nil {
			return err
		}
	}
	return out.Flush()
}

// source is one patient's lines, with the latest one. That is nil once they have ended.
type source struct {
	next func() ([]byte, error, bool)
	stop func()
	line []byte
}

// writeRounds generates each round on all cores, and writes it in order.
func writeRounds(ctx context.Context, out *bufio.Writer, sources []*source) error {
	defer func() {
		for _, s := range sources {
			s.stop()
		}
	}()
	for len(sources) > 0 {
		var group errgroup.Group
		group.SetLimit(runtime.GOMAXPROCS(0))
		for _, s := range sources {
			group.Go(func() (err error) {
				s.line, err, _ = s.next()
				return err
			})
		}
		if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
			return err
		}
		sources = slices.DeleteFunc(sources, func(s *source) bool { return s.line == nil })
		for _, s := range sources {
			if _, err := out.Write(append(s.line, '\n')); err != nil {
				return err
			}
		}
	}
	return nil
}
