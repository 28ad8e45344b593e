package message

import "testing"

// A retry receives the same IDs, also across an upgrade.
func TestNameUUIDNeverChanges(t *testing.T) {
	if got, want := NameUUID("pack", "1"), "07343dda-1323-5b6d-bcd5-2744587c2ef4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
