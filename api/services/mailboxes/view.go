package mailboxes

import (
	"encoding/json"
	"errors"
	"fmt"

	"vertebra/storage/record"
)

// ErrCorrupt: a record of this package that cannot be read.
var ErrCorrupt = errors.New("mailboxes: corrupt record")

// decode reads what encode made.
func decode(b []byte, value any) error {
	if err := json.Unmarshal(b, value); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// encode makes what is kept of a value of this package, all of which can be.
func encode(value any) []byte {
	b, err := json.Marshal(value)
	if err != nil { // strings and numbers only
		return nil
	}
	return b
}

// put adds a new version of a record to a mutation, conditional on the one that was read.
func put(m *record.Mutation, old record.Record, w record.Write) {
	w.Version = old.Version + 1
	m.Reads = append(m.Reads, record.Read{Key: w.Key, Version: old.Version})
	m.Writes = append(m.Writes, w)
}

// remove adds the deletion of a record that was read.
func remove(m *record.Mutation, old record.Record) {
	m.Reads = append(m.Reads, record.Read{Key: old.Key, Version: old.Version})
	m.Writes = append(m.Writes, record.Write{Key: old.Key})
}
