package admincmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
)

// The streamed output equals that of json.Indent, and a truncated Bundle is an error.
func TestHistoryIsPrintedAsItComes(t *testing.T) {
	for _, bundle := range []string{
		`{"resourceType":"Bundle","type":"history","total":0}`,
		`{"resourceType":"Bundle","type":"history","total":1,"entry":[{"resource":{"id":"9","name":[{"given":["Zoë"]}]}}]}`, // older releases put total first
		`{"resourceType":"Bundle","type":"history","entry":[{"a":[]},{"b":{}},{"c":"<&>"}],"total":3}`,
	} {
		var want, got bytes.Buffer
		if err := json.Indent(&want, []byte(bundle), "", "  "); err != nil {
			t.Fatal(err)
		}
		if err := indentBundle(&got, strings.NewReader(bundle)); err != nil || got.String() != fmt.Sprintln(want.String()) {
			t.Errorf("%v: %s", err, got.String())
		}
		for end := range bundle {
			if err := indentBundle(io.Discard, strings.NewReader(bundle[:end])); err == nil {
				t.Errorf("taken for whole: %s", bundle[:end])
			}
		}
	}
}
