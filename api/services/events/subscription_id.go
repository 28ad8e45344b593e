package events

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"vertebra/storage/record"
)

// An id is a random UUID that leads to its subscription without saying whose it is:
// its own subject falls into the person's slot, so that the record which leads from
// the id to the person is in the person's shard, and both are one mutation. Whether it
// is about a person or of an organisation is in the variant's free bit.

// maxDraws bounds the drawing of an id: one in record.Slots fits.
const maxDraws = 64 * record.Slots

// NewPersonalID draws an id of a subscription about a person.
func NewPersonalID(random io.Reader, person record.Subject) (string, error) {
	var bits [16]byte
	if _, err := io.ReadFull(random, bits[:]); err != nil {
		return "", fmt.Errorf("events: no id drawn: %w", err)
	}
	for range maxDraws {
		if id := formatUUID(bits, 0xa0); aliasSubject(id).Slot() == person.Slot() {
			return id, nil
		}
		// Count on in the bits that are no mark of the format: random bits for each try would cost more than all the rest.
		for i := 15; i > 8; i-- {
			if bits[i]++; bits[i] != 0 {
				break
			}
		}
	}
	return "", fmt.Errorf("events: no id in the person's slot in %d draws", maxDraws)
}

// NewOrganisationID draws an id of an organisation's subscription.
func NewOrganisationID(random io.Reader) (string, error) {
	var bits [16]byte
	if _, err := io.ReadFull(random, bits[:]); err != nil {
		return "", fmt.Errorf("events: no id drawn: %w", err)
	}
	return formatUUID(bits, 0x80), nil
}

// formatUUID is a UUID of version 4. variant is 0x80 or 0xa0.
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

// Personal reports whether the id is of a subscription about a person.
func Personal(id string) bool { return isUUID4(id) && strings.IndexByte("abAB", id[19]) >= 0 }

// aliasSubject is what stands for the id of a personal subscription, in whichever case.
func aliasSubject(id string) record.Subject {
	return record.Subject("subscription/" + strings.ToLower(id))
}
