package events

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"vertebra/storage/record"
)

// A subscription's ID is a random UUID. For an explicit subscription it hashes to the patient's slot, so that one
// transaction writes both the subscription and its alias. A spare bit after the UUID's variant marks such IDs.

// maxDraws limits the search for an ID. One candidate in record.Slots fits.
const maxDraws = 64 * record.Slots

// newExplicitID generates the ID of an explicit subscription.
func newExplicitID(random io.Reader, person record.Subject) (string, error) {
	var bits [16]byte
	if _, err := io.ReadFull(random, bits[:]); err != nil {
		return "", fmt.Errorf("events: generate an ID: %w", err)
	}
	for range maxDraws {
		if id := formatUUID(bits, 0xa0); aliasSubject(id).Slot() == person.Slot() {
			return id, nil
		}
		// Incrementing the last seven bytes is much cheaper than reading new random ones.
		for i := 15; i > 8; i-- {
			if bits[i]++; bits[i] != 0 {
				break
			}
		}
	}
	return "", fmt.Errorf("events: no ID hashed to the patient's slot in %d tries", maxDraws)
}

// NewOrganisationID generates the ID of any other subscription.
func NewOrganisationID(random io.Reader) (string, error) {
	var bits [16]byte
	if _, err := io.ReadFull(random, bits[:]); err != nil {
		return "", fmt.Errorf("events: generate an ID: %w", err)
	}
	return formatUUID(bits, 0x80), nil
}

// formatUUID formats a version 4 UUID. variant is 0x80 or 0xa0.
func formatUUID(b [16]byte, variant byte) string {
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x1f | variant
	text := make([]byte, 36)
	at := 0
	for i, part := range [...]int{4, 2, 2, 2, 6} {
		if i > 0 {
			text[at] = '-'
			at++
		}
		hex.Encode(text[at:], b[:part])
		copy(b[:], b[part:])
		at += 2 * part
	}
	return string(text)
}

// isUUID4 reports whether id has the form of a random UUID.
func isUUID4(id string) bool {
	if len(id) != 36 || id[14] != '4' {
		return false
	}
	for i, c := range []byte(id) {
		if dash := i == 8 || i == 13 || i == 18 || i == 23; dash != (c == '-') || !dash && strings.IndexByte("0123456789abcdefABCDEF", c) < 0 {
			return false
		}
	}
	switch id[19] {
	case '8', '9', 'a', 'b', 'A', 'B':
		return true
	}
	return false
}

// IsExplicitID reports whether an ID is that of an explicit subscription.
func IsExplicitID(id string) bool { return isUUID4(id) && strings.IndexByte("abAB", id[19]) >= 0 }

// aliasSubject returns the subject of an explicit subscription's alias, ignoring the ID's case.
func aliasSubject(id string) record.Subject {
	return record.Subject("subscription/" + strings.ToLower(id))
}
