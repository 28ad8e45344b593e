package mailboxes

import (
	"encoding/json"
	"errors"
	"fmt"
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
