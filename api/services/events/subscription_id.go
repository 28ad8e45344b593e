package events

import (
	"fmt"
	"io"
	"strings"

	"github.com/google/uuid"

	"vertebra/api/fhir"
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
	return uuid.UUID(b).String()
}

// isUUID4 reports whether id has the version and variant of a random UUID.
func isUUID4(id string) bool {
	return fhir.IsUUID(id) && id[14] == '4' && strings.IndexByte("89abAB", id[19]) >= 0
}

// IsExplicitID reports whether an ID is that of an explicit subscription.
func IsExplicitID(id string) bool { return isUUID4(id) && strings.IndexByte("abAB", id[19]) >= 0 }

// aliasSubject returns the subject of an explicit subscription's alias, ignoring the ID's case.
func aliasSubject(id string) record.Subject {
	return record.Subject("subscription/" + strings.ToLower(id))
}
