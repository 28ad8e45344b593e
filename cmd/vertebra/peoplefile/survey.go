package peoplefile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"iter"
	"strconv"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/load"
	"vertebra/api/services/demographics"
)

// maxOutlines limits the lines that are remembered for one NHS number. Nearly always the last one decides.
const maxOutlines = 8

// Survey reads the whole file from its beginning. Call it before reading any records.
//
// It finds the patients that have several lines, and makes Prepare take out of each line what a later one states again.
// Otherwise each load of the file would change the patient to and fro, and undo any update since the last. In a table,
// it also finds six-digit dates and unused statuses beyond the part that Open has seen.
func (f *File) Survey(whole io.ReadSeeker) error { return f.survey(whole, f.options) }

// surveyStart surveys as much of a file that cannot be read again as Text can buffer.
func (f *File) surveyStart() error {
	sample, err := f.Text.Peek(sampleBytes)                                            // the load meets any error again, after the lines before it
	if end := bytes.LastIndexAny(sample, "\r\n"); !errors.Is(err, io.EOF) && end > 0 { // the last line may be cut off
		sample = sample[:end+1]
	}
	o := f.options
	o.Encoding = "" // the sample has been decoded
	return f.survey(bytes.NewReader(sample), o)
}

func (f *File) survey(whole io.ReadSeeker, o Options) error {
	o.Rereadable = true
	reopen := func() (*File, error) {
		if _, err := whole.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
		return Open(whole, o)
	}
	again, err := reopen()
	if err != nil {
		return err
	}
	// The first pass reads only the numbers, because most files repeat none.
	var numbers numberCounts
	switch {
	case f.table != nil:
		if err := f.table.survey(again.Text, &numbers); err != nil {
			return err
		}
	case again.Split == nil && again.Prepare == nil:
		numbers.addLines(again.Text)
	default:
		for n := range again.patientLines() {
			numbers.add(n)
		}
	}
	if numbers.repeated.IsEmpty() {
		return nil
	}

	if again, err = reopen(); err != nil {
		return err
	}
	if f.table != nil {
		again.table.dates.sixDigit = f.table.dates.sixDigit // so that it skips the same rows
	}
	f.shortenRepeats(again.outlines(&numbers.repeated))
	return nil
}

// patientLines yields the lines of Patients that the load will send, with their NHS numbers. It ends at an error, which
// the load will meet at the same place.
func (f *File) patientLines() iter.Seq2[fhir.Number, []byte] {
	return func(yield func(fhir.Number, []byte) bool) {
		for rec, err := range load.Scan(f.Text, load.Options{Split: f.Split, Prepare: f.Prepare}, 0) {
			if err != nil {
				return
			}
			if n, isPatient := numberOf(rec.Text); isPatient && !yield(n, rec.Text) {
				return
			}
		}
	}
}

// numberOf returns the NHS number in a line, and reports whether it is a Patient that is not an earlier version.
func numberOf(line []byte) (n fhir.Number, isPatient bool) {
	if bytes.Contains(line, []byte(`"earlier"`)) && gjson.GetBytes(line, "pds.earlier").Bool() {
		return "", false
	}
	return demographics.NumberOfLine(line)
}

// outlines returns the outlines of the last lines for some NHS numbers.
func (f *File) outlines(numbers *roaring.Bitmap) map[fhir.Number][]demographics.LineOutline {
	all, now := map[fhir.Number][]demographics.LineOutline{}, time.Now()
	for n, line := range f.patientLines() {
		if !numbers.Contains(stemOf(n)) {
			continue
		}
		outlines, seen := all[n]
		if !seen { // a patient's first line follows no other
			all[n] = nil
			continue
		}
		if outline, valid := demographics.OutlineOf(line, now); valid {
			all[n] = append(outlines[max(0, len(outlines)+1-maxOutlines):], outline)
		}
	}
	return all
}

// shortenRepeats makes Prepare shorten the lines of the patients in repeats.
func (f *File) shortenRepeats(repeats map[fhir.Number][]demographics.LineOutline) {
	prepare, installed := f.Prepare, f.repeats != nil
	f.repeats = repeats
	if installed {
		return
	}
	f.Prepare = func(line []byte) (_ []byte, err error) {
		if prepare != nil {
			if line, err = prepare(line); err != nil {
				return nil, err
			}
		}
		if n, isPatient := numberOf(line); isPatient && len(f.repeats[n]) > 0 {
			line = demographics.WithoutRestated(line, f.repeats[n], time.Now())
		}
		return line, nil
	}
}

// numberCounts finds the NHS numbers that occur more than once. A nation's numbers take at most 125 MB.
type numberCounts struct{ seen, repeated roaring.Bitmap }

func (c *numberCounts) add(n fhir.Number) {
	if stem := stemOf(n); !c.seen.CheckedAdd(stem) {
		c.repeated.Add(stem)
	}
}

// addLines adds the numbers in NDJSON without validating it, which would double the loader's work. A line that does not
// fit the buffer is too long for a patient.
func (c *numberCounts) addLines(text *bufio.Reader) {
	for {
		line, err := text.ReadSlice('\n')
		if n, isPatient := numberOf(line); isPatient {
			c.add(n)
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return
		}
	}
}

// stemOf returns a valid NHS number without its check digit.
func stemOf(n fhir.Number) uint32 {
	stem, _ := strconv.ParseUint(string(n[:9]), 10, 32)
	return uint32(stem)
}
