package measure

import (
	"bufio"
	"errors"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxPractices bounds a tally at about 5 MB of memory.
	maxPractices = 20_000
	// noPractice is the stratum of patients without a practice. ODS codes are in upper case.
	noPractice = "none"
)

var errCorrupt = errors.New("measure: the stored tally is corrupt")

// counts holds the true size of each population of a group.
type counts [populations]uint32

// Tally holds the true counts of a Measure's groups by practice. It is not safe for concurrent use.
type Tally struct {
	groups []Group
	// rows has each practice's counts by group. A group without a stratifier counts everyone under noPractice.
	rows map[string][]counts
}

// NewTally returns an empty tally.
func NewTally(groups []Group) *Tally { return &Tally{groups, map[string][]counts{}} }

// Add counts a patient in a population of a group. The practice is an ODS code, or empty. Add reports false, and counts
// nothing, if the practice would be the 20,001st.
func (t *Tally) Add(practice string, group, population int) bool {
	if practice == "" || t.groups[group].Stratifier == "" {
		practice = noPractice
	}
	row := t.row(practice)
	if row != nil {
		row[group][population]++
	}
	return row != nil
}

// row returns a practice's counts, which it creates if necessary. It returns nil if the tally is full.
func (t *Tally) row(practice string) []counts {
	if row, found := t.rows[practice]; found {
		return row
	}
	practices := len(t.rows)
	if t.rows[noPractice] != nil {
		practices--
	}
	if practices == maxPractices && practice != noPractice {
		return nil
	}
	row := make([]counts, len(t.groups))
	t.rows[strings.Clone(practice)] = row // the code may be part of a much larger string
	return row
}

func (t *Tally) practices() []string { return slices.Sorted(maps.Keys(t.rows)) }

// Lines returns the stored form: a line for each practice, with its code and its counts separated by spaces. A line has
// no newline, and is valid until the next.
func (t *Tally) Lines() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var line []byte
		for _, practice := range t.practices() {
			line = append(line[:0], practice...)
			for _, group := range t.rows[practice] {
				for _, n := range group {
					line = strconv.AppendUint(append(line, ' '), uint64(n), 10)
				}
			}
			if !yield(line) {
				return
			}
		}
	}
}

// ReadTally reads the stored form, in which a newline ends each line. Its errors contain no counts.
func ReadTally(r io.Reader, groups []Group) (*Tally, error) {
	t, lines := NewTally(groups), bufio.NewReader(r)
	for {
		line, err := lines.ReadSlice('\n')
		switch {
		case err == io.EOF && len(line) == 0:
			return t, nil
		case err == io.EOF:
			return nil, errCorrupt
		case err != nil:
			return nil, err
		}
		fields := strings.Fields(string(line))
		if len(fields) != 1+populations*len(groups) {
			return nil, errCorrupt
		}
		row := t.row(fields[0])
		for i, field := range fields[1:] {
			n, err := strconv.ParseUint(field, 10, 32)
			if err != nil || row == nil {
				return nil, errCorrupt
			}
			row[i/populations][i%populations] = uint32(n)
		}
	}
}
