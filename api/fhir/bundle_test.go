package fhir_test

import (
	"testing"

	"vertebra/api/fhir"
)

func TestBundleJSON(t *testing.T) {
	entries := []fhir.Entry{{FullURL: "u", Mode: "match", Score: 0.5, Resource: []byte(`{}`)}, {Value: fhir.Object("id", "a")}}
	for _, c := range []struct {
		bundle fhir.Bundle
		want   string
	}{
		{fhir.Bundle{}, `"type":"searchset","total":0`},
		{fhir.Bundle{Type: "history", OmitTotal: true, KeepEmptyEntry: true}, `"type":"history","entry":[]`},
		{fhir.Bundle{ID: "i", Meta: fhir.Object(), Identifier: fhir.Object()},
			`"id":"i","meta":{},"identifier":{},"type":"searchset","total":0`},
		{fhir.Bundle{Links: []fhir.Link{{Relation: "self", URL: `a&"`}, {Relation: "next", URL: "b"}}},
			`"type":"searchset","total":0,"link":[{"relation":"self","url":"a&\""},{"relation":"next","url":"b"}]`},
		{fhir.Bundle{Total: 9, Entries: entries}, `"type":"searchset","total":9,` +
			`"entry":[{"fullUrl":"u","resource":{},"search":{"mode":"match","score":0.5}},{"resource":{"id":"a"}}]`},
		{fhir.Bundle{Entries: entries[:1], SearchFirst: true},
			`"type":"searchset","total":0,"entry":[{"fullUrl":"u","search":{"mode":"match","score":0.5},"resource":{}}]`},
	} {
		if got, want := string(c.bundle.JSON()), `{"resourceType":"Bundle",`+c.want+`}`; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
