package directorycmd

import (
	"bufio"
	"errors"
	"fmt"
	"hash/maphash"

	"golang.org/x/text/encoding/charmap"

	"vertebra/api/framework/directory"
	"vertebra/cmd/vertebra/textfile"
)

// maxRows limits the different codes in a file, each of which needs about 50 bytes. ODS lists about 300,000 in all.
const maxRows = 2_000_000

// odsFile is an ODS file that has been checked. Of several rows with one code it keeps the last, so that loading the file
// again changes nothing.
type odsFile struct {
	input
	format      directory.Format
	windows1252 bool
	seed        maphash.Seed
	// kept maps the hash of each code, or of the two codes of a succession, to its last row.
	kept map[uint64]keptRow
}

type keptRow struct {
	line int64
	hash uint64
}

// checkFile reads a whole file, and calls skip for each row that will be left out.
func checkFile(in input, format directory.Format, windows1252 bool, skip func(line int64, reason string)) (*odsFile, error) {
	text := bufio.NewReader(textfile.NewReader(in.reader()))
	if err := textfile.CheckTableStart(text); err != nil {
		return nil, err
	}
	line, err := textfile.FirstInvalidLine(text)
	if err != nil {
		return nil, err
	}
	if line > 0 && !windows1252 { // guessing a single-byte encoding could misspell names
		return nil, fmt.Errorf("line %d is not UTF-8: save the file as CSV UTF-8, or use --encoding windows-1252", line)
	}
	f := &odsFile{input: in, format: format, windows1252: line > 0, seed: maphash.MakeSeed(), kept: map[uint64]keptRow{}}
	err = f.read(func(line int64, row directory.Row, fault error) error {
		if fault != nil {
			skip(line, fault.Error())
			return nil
		}
		key, hash := f.key(row), maphash.Comparable(f.seed, row)
		if earlier, repeated := f.kept[key]; repeated && earlier.hash != hash {
			skip(earlier.line, fmt.Sprintf("line %d replaces it", line))
		}
		f.kept[key] = (keptRow{line, hash})
		if len(f.kept) > maxRows {
			return fmt.Errorf("the file has more than the limit of %d rows: split it", maxRows)
		}
		if row.IsArea() && len(f.kept) > directory.MaxAreas {
			return fmt.Errorf("the file has more than the limit of %d postcode districts and sectors", directory.MaxAreas)
		}
		return nil
	})
	if err == nil && len(f.kept) == 0 {
		err = fmt.Errorf("the file has no valid row of %s", format.Name)
	}
	return f, err
}

func (f *odsFile) key(row directory.Row) uint64 {
	codes := [...]string{row.Organisation.Code, row.Succession.Old, row.Succession.New, row.Area.Code}
	return maphash.Comparable(f.seed, codes)
}

func (f *odsFile) read(each func(line int64, row directory.Row, fault error) error) error {
	text := textfile.NewReader(f.reader())
	if f.windows1252 {
		text = charmap.Windows1252.NewDecoder().Reader(text)
	}
	return f.format.ReadFile(text, each)
}

// batches reads the file again, and calls send with the rows that it keeps, as many at a time as one request may have.
func (f *odsFile) batches(send func([]directory.Row) error) error {
	var batch []directory.Row
	count := 0
	err := f.read(func(line int64, row directory.Row, fault error) error {
		if fault != nil || f.kept[f.key(row)] != (keptRow{line, maphash.Comparable(f.seed, row)}) {
			return nil
		}
		if batch, count = append(batch, row), count+1; len(batch) < directory.MaxLoadRows && count < len(f.kept) {
			return nil
		}
		err := send(batch)
		batch = batch[:0]
		return err
	})
	if err == nil && count < len(f.kept) {
		return errors.New("the file changed while it was being read")
	}
	return err
}
