package params

import (
	"net/url"
	"testing"
)

func TestOnlyJSONFormatsAreDropped(t *testing.T) {
	for sent, want := range map[string]string{
		"a=1":                             "a=1",
		"a=1&_format=json":                "a=1",
		"_format=application/json":        "",
		"_format=application/fhir+json":   "",
		"_format=application/fhir%2Bjson": "",
		"_format=json&_format=json":       "",
		"_format=json&_format=xml":        "_format=json&_format=xml",
		"_format=":                        "_format=",
	} {
		query, err := url.ParseQuery(sent)
		if got := url.Values(WithoutFormat(query)).Encode(); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", sent, got, err, want)
		}
	}
}
