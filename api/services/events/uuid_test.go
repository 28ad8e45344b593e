package events

import "testing"

// Receivers recognise a redelivery by its ID, also across an upgrade.
func TestDerivedUUIDNeverChanges(t *testing.T) {
	if got, want := uuidOf("event", "1"), "f8b7ca97-4f82-4f2c-975f-ffc1d50a13a9"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
