package events

import "crypto/sha256"

// uuidOf derives a UUID from its arguments, so that a redelivery has the same ID.
func uuidOf(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		h.Write([]byte{byte(len(p) >> 8), byte(len(p))})
		h.Write([]byte(p))
	}
	return formatUUID([16]byte(h.Sum(nil)[:16]), 0x80)
}
