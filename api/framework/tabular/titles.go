package tabular

import "io"

// MaxTitles limits the number of rows that are searched for a table's header.
const MaxTitles = 30

// MailboxSeparators lists the separators that a mailbox file may have.
const MailboxSeparators = ",;\t"

// SkipTitles advances a new Reader to the first row that isHeader accepts, and returns the rows above it. If the first
// MaxTitles rows have no header, it does not advance. A title may be malformed, and then has no cells.
//
// A title says nothing about the separator of the table, so the separators in others are tried as well as the detected
// one. A Reader that continues the file later must be told the result with [Reader.SetSeparator].
func (r *Reader) SkipTitles(isHeader func(cells []string) bool, others string) ([]Row, error) {
	detected, _ := r.Separator()
	var best []Row
	bestIndex := -1
	for _, separator := range string(detected) + others {
		titles, index, err := r.findHeader(isHeader, separator)
		if err != nil {
			return nil, err
		}
		if index >= 0 && (bestIndex < 0 || index < bestIndex) {
			best, bestIndex, r.separator = titles, index, separator
		}
		if bestIndex == 0 {
			break
		}
	}
	r.lines = r.lines[max(bestIndex, 0):]
	return best, nil
}

// findHeader returns the rows above the header and the header's index in r.lines, which is -1 if there is none.
func (r *Reader) findHeader(isHeader func([]string) bool, separator rune) (titles []Row, index int, err error) {
	for len(titles) < MaxTitles {
		row, lines, err := r.rowAt(index, separator)
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		if row.End-r.lines[0].end > sampleBytes { // empty rows do not count as titles, but they take memory
			break
		}
		if row.Fault == nil && isHeader(row.Cells) {
			return titles, index, nil
		}
		if !row.isEmpty() {
			titles = append(titles, row)
		}
		index += lines
	}
	return nil, -1, nil
}

// SetSeparator makes a new Reader use a separator instead of detecting it.
func (r *Reader) SetSeparator(separator rune) { r.separator, r.detected = separator, true }
