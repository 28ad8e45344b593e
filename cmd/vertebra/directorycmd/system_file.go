package directorycmd

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"vertebra/api/framework/directory"
	"vertebra/cmd/vertebra/textfile"
)

// maxSystemBytes limits the JSON of one system, which is decoded in memory.
const maxSystemBytes = 4 << 20

// readSystems reads a JSON list of systems, or a single system, and calls each for one system at a time. It returns the
// number of calls that succeeded.
func readSystems(in input, each func(directory.System) error) (count int, err error) {
	limited := &io.LimitedReader{R: textfile.NewReader(in.reader()), N: maxSystemBytes}
	buffered := bufio.NewReader(limited)
	start, _ := buffered.Peek(buffered.Size()) // the decoder meets the same error
	isList := !strings.HasPrefix(strings.TrimSpace(string(start)), "{")
	decoder := json.NewDecoder(buffered)
	decoder.DisallowUnknownFields()
	invalid := func(err error) error {
		if limited.N == 0 {
			return fmt.Errorf("system %d is larger than %d MiB", count+1, maxSystemBytes>>20)
		}
		return fmt.Errorf("not a JSON list of systems: %w", explain(in, isList, count+1, err))
	}
	if isList {
		if token, err := decoder.Token(); token != json.Delim('[') {
			return 0, invalid(errors.Join(err, errors.New("the file must begin with [ or {")))
		}
	}
	for ; isList && decoder.More() || !isList && count == 0; count++ {
		var system directory.System
		if err := decoder.Decode(&system); err != nil {
			return count, invalid(err)
		}
		if err := each(system); err != nil {
			return count, err
		}
		limited.N = maxSystemBytes
	}
	if isList {
		if _, err := decoder.Token(); err != nil {
			return count, invalid(err)
		}
	}
	if decoder.More() {
		return count, errors.New("the file has several JSON values: put the systems in one list")
	}
	return count, nil
}

// explain locates an error of the decoder, whose offsets do not count from the start of the file. A small file is parsed
// again as a whole to find the line. For a large one, the position of the system must do.
func explain(in input, isList bool, system int, err error) error {
	text, unreadable := textfile.ReadAll(in.reader())
	if errors.Is(unreadable, textfile.ErrZeroBytes) {
		return fmt.Errorf("the file %w", unreadable)
	}
	if unreadable != nil {
		return fmt.Errorf("system %d: %w", system, err)
	}
	var into any = new(directory.System)
	if isList {
		into = new([]directory.System)
	}
	if located := json.Unmarshal(text, into); located != nil {
		err = located
	}
	return textfile.Explain(text, err)
}
