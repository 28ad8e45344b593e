package demographics

import (
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// TestDialledIsStable checks that normalising a phone number is idempotent.
func TestDialledIsStable(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		written := rapid.StringMatching(`[+0-9 ().x-]{0,24}`).Draw(t, "number")
		once := normalisePhone(written)
		if again := normalisePhone(once); again != once {
			t.Fatalf("%q is dialled %q, and that %q", written, once, again)
		}
	})
}
