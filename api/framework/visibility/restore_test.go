package visibility

import (
	"testing"

	"vertebra/api/fhir"
)

func TestRestore(t *testing.T) {
	parse := func(text string) *fhir.Value {
		v, err := fhir.ParseJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	for name, c := range map[string]struct{ stored, shown, sent, want string }{
		"a hidden field":              {`{"a":1,"h":1}`, `{"a":1}`, `{"a":2}`, `{"a":2,"h":1}`},
		"a replaced field":            {`{"a":1,"h":1}`, `{"a":1}`, `{"a":1,"h":2}`, `{"a":1,"h":2}`},
		"a removed field":             {`{"a":1,"h":1}`, `{"a":1}`, `{"b":1}`, `{"b":1,"h":1}`},
		"a placeholder":               {`{"a":1,"p":"LS1"}`, `{"a":1,"p":"ZZ99"}`, `{"a":2,"p":"ZZ99"}`, `{"a":2,"p":"LS1"}`},
		"a mask":                      {`{"a":1,"d":"x"}`, `{"a":1,"_d":{"m":1}}`, `{"a":2,"_d":{"m":1}}`, `{"a":2,"d":"x"}`},
		"a removed parent":            {`{"a":1,"o":{"b":1,"h":1}}`, `{"a":1,"o":{"b":1}}`, `{"a":1}`, `{"a":1}`},
		"another target":              {`{"reference":"A","display":"Leeds"}`, `{"reference":"A"}`, `{"reference":"B"}`, `{"reference":"B"}`},
		"an added item":               {`{"n":[{"t":1}]}`, `{}`, `{"n":[{"t":2}]}`, `{"n":[{"t":1},{"t":2}]}`},
		"the client's copy":           {`{"n":[{"t":1}]}`, `{}`, `{"n":[{"t":1},{"t":2}]}`, `{"n":[{"t":1},{"t":2}]}`},
		"a removed item":              {`[{"a":1,"h":1},{"b":1}]`, `[{"a":1},{"b":1}]`, `[{"b":1}]`, `[{"b":1}]`},
		"a changed item":              {`[{"a":1,"h":1},{"b":1}]`, `[{"a":1},{"b":1}]`, `[{"b":1},{"a":2}]`, `[{"b":1},{"a":2,"h":1}]`},
		"items with IDs":              {`[{"id":"x"},{"id":"d","h":1}]`, `[{"id":"d"}]`, `[{"id":"d","a":1}]`, `[{"id":"x"},{"id":"d","a":1,"h":1}]`},
		"items that cannot be paired": {`[{"a":1,"h":1},{"b":1,"h":2}]`, `[{"b":1},{"a":1}]`, `[{"b":2},{"a":1}]`, `[{"b":2},{"a":1}]`},
	} {
		if got := restore(parse(c.stored), parse(c.shown), parse(c.sent)); !fhir.Equal(got, parse(c.want)) {
			t.Errorf("%s: got %s, want %s", name, got.JSON(), c.want)
		}
	}
}
