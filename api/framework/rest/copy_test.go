package rest

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/carry"
)

func TestACopyFitsInAMutation(t *testing.T) {
	for notes, releasable := range map[int]bool{10: true, 12_000: false} {
		resource, err := fhir.ParseJSON([]byte(`{"resourceType":"Condition","note":[{"text":"a"}` +
			strings.Repeat(`,{"text":"a"}`, notes) + `]}`))
		if err != nil {
			t.Fatal(err)
		}
		carry.New(nil, carry.Identities{}, time.Time{}).Rewrite(schema.R4, resource)
		body := CopyJSON(resource)
		_, found := carry.ReferenceIn(string(body))
		if len(body) > maxCopyBytes || found != releasable || bytes.Count(body, []byte("Withheld")) != notes+1 {
			t.Errorf("%d notes: the copy has %d bytes, and starts with %.200s", notes, len(body), body)
		}
	}
}
