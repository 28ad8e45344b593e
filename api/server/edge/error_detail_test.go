package edge

import (
	"strings"
	"testing"
)

func TestErrorDetailIsAValidHeader(t *testing.T) {
	if got, want := HeaderText("a\r\nSet-Cookie: é\x00\xff"), "a??Set-Cookie: ???"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := HeaderText(strings.Repeat("é", 1<<16)); len(got) > maxDetailBytes+len("...") {
		t.Errorf("got %d bytes", len(got))
	}
}
