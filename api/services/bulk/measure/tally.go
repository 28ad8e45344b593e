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
	// maxPractices bounds a tally at about 6 MB of memory.
	maxPractices = 20_000
	// noPractice is the stratum of patients without a practice. ODS codes are in upper case.
	noPractice = "none"
)

var errCorrupt = errors.New("measure: the stored tally is corrupt")

// counts holds the true size of each population of a group.
type counts [populations]uint32

// cell is what a tally knows about one group in one practice.
type cell struct {
	counts
	// records and members are the sums of the initial population's fingerprints, from which the noise derives.
	records uint32
	members uint64
}

// Fingerprint is what a patient contributes to the noise. It is zero if the report will have none.
type Fingerprint struct {
	// Member is a keyed hash of the patient's identity.
	Member uint64
	// Records is a hash of the patient's resources that the audit reads, whether or not they meet any criteria.
	Records uint32
}

// Tally holds the true counts of a Measure's groups by practice. It is not safe for concurrent use.
type Tally struct {
	groups []Group
	// rows has each practice's cells by group. A group without a stratifier counts everyone under noPractice.
	rows map[string][]cell
}

// NewTally returns an empty tally.
func NewTally(groups []Group) *Tally { return &Tally{groups, map[string][]cell{}} }

// Add counts a patient in a population of a group. The practice is an ODS code, or empty. Add reports false, and counts
// nothing, if the practice would be the 20,001st.
func (t *Tally) Add(practice string, group, population int, patient Fingerprint) bool {
	if practice == "" || t.groups[group].Stratifier == "" {
		practice = noPractice
	}
	row := t.row(practice)
	if row == nil {
		return false
	}
	row[group].counts[population]++
	if population == Initial {
		row[group].members += patient.Member
		row[group].records += patient.Records
	}
	return true
}

// row returns a practice's cells, which it creates if necessary. It returns nil if the tally is full.
func (t *Tally) row(practice string) []cell {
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
	row := make([]cell, len(t.groups))
	t.rows[strings.Clone(practice)] = row // the code may be part of a much larger string
	return row
}

func (t *Tally) practices() []string { return slices.Sorted(maps.Keys(t.rows)) }

// Lines returns the stored form: a line for each practice, with its code and its counts separated by spaces. If the
// report will have noise, a slash and the two sums of each group follow. A line has no newline, and is valid until the
// next.
func (t *Tally) Lines() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var line []byte
		for _, practice := range t.practices() {
			line = append(line[:0], practice...)
			row := t.rows[practice]
			for _, c := range row {
				for _, n := range c.counts {
					line = strconv.AppendUint(append(line, ' '), uint64(n), 10)
				}
			}
			if slices.ContainsFunc(row, func(c cell) bool { return c.members != 0 }) {
				line = append(line, " /"...)
				for _, c := range row {
					line = strconv.AppendUint(append(line, ' '), c.members, 10)
					line = strconv.AppendUint(append(line, ' '), uint64(c.records), 10)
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
		if !t.readLine(string(line)) {
			return nil, errCorrupt
		}
	}
}

// readLine stores one line, and reports whether it is valid.
func (t *Tally) readLine(line string) bool {
	before, after, noisy := strings.Cut(line, " /")
	fields, sums := strings.Fields(before), strings.Fields(after)
	if len(fields) != 1+populations*len(t.groups) {
		return false
	}
	if noisy && len(sums) != 2*len(t.groups) {
		return false
	}
	row := t.row(fields[0])
	if row == nil {
		return false
	}
	for i, field := range fields[1:] {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil {
			return false
		}
		row[i/populations].counts[i%populations] = uint32(n)
	}
	for i := range len(sums) / 2 {
		members, err := strconv.ParseUint(sums[2*i], 10, 64)
		if err != nil {
			return false
		}
		records, err := strconv.ParseUint(sums[2*i+1], 10, 32)
		if err != nil {
			return false
		}
		row[i].members, row[i].records = members, uint32(records)
	}
	return true
}
