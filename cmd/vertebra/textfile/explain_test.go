package textfile

import (
	"encoding/json"
	"strings"
	"testing"
)

// Explain adds the line number and identifies look-alike characters.
func TestExplain(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"a\": 1,\n}": "line 3: invalid character '}'", "{\n\"a\":\u00a01}": "line 2 has a no-break space", "{\n\n“a”: 1}": "line 3 has curly quotation marks",
		"```json\n{}\n```\n": "code fences", " \n": "the file is empty", "{": "line 1: unexpected end",
	} {
		var v any
		if err := Explain([]byte(text), json.Unmarshal([]byte(text), &v)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	var numbers map[string]int
	const typed = "{\n\"a\": 1,\n\"b\": \"2\"}"
	if err := Explain([]byte(typed), json.Unmarshal([]byte(typed), &numbers)); err == nil || !strings.HasPrefix(err.Error(), "line 3: ") {
		t.Errorf("a text for a number: %v", err)
	}
	if err := Explain([]byte("\u00a0"), nil); err != nil {
		t.Error(err)
	}
}
