package audit

import (
	"bytes"
	"strings"
	"testing"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// TestEveryKindIsStored fails when the Locator gains a kind that does not fit in an entry.
func TestEveryKindIsStored(t *testing.T) {
	t.Parallel()
	for number, name := range vertebrav1.Kind_name {
		kind := vertebrav1.Kind(number)
		if kind == vertebrav1.Kind_KIND_UNSPECIFIED {
			continue
		}
		encoded := appendEntry(nil, &Entry{Kinds: Kinds(0).With(kind)}, nil)
		decoded, err := Line{entry: encoded}.Record("log")
		if err != nil || decoded.Changes {
			t.Fatalf("%s: decoded %+v, %v", name, decoded, err)
		}
		event, err := AppendEvent(nil, &decoded)
		want := `{"name":"records","detail":[{"type":"kind","valueString":"` + name + `"}]}`
		if err != nil || !strings.Contains(string(event), want) {
			t.Errorf("event %s, %v; want it to contain %s", event, err, want)
		}
		// Earlier releases reject another version or length, but read only bit 0 of the flags.
		encoded[1] &= 1
		if released := appendEntry(nil, &Entry{}, nil); !bytes.Equal(encoded, released) {
			t.Errorf("%s changes more than the spare flags: %x, want %x", name, encoded, released)
		}
	}
}
