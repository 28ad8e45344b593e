package candidates

import (
	"testing"

	"vertebra/storage/record"
)

func TestDocumentIDRoundTrip(t *testing.T) {
	const id = "5f0c3c1e-52a5-4f4b-9f6e-0c6f7f3f2a10"
	for _, rest := range []string{"", "t", id, "5F0C" + id[4:], "urn:uuid:" + id, "u0123456789abcdef", "a\x00b"} {
		key := record.Key{Subject: "9995939339", Table: record.Immunisations, Rest: rest}
		if back, ok := DocumentKey(DocumentID(key)); !ok || back != key {
			t.Errorf("%q comes back as %q", rest, back.Rest)
		}
	}
}
