package summaries_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/services/summaries"
	"vertebra/storage/record"
)

// FuzzUpload checks that any body is either rejected with an issue, or can be stored, found and retrieved.
func FuzzUpload(f *testing.F) {
	f.Add([]byte(summary(ann, firstID)))
	f.Add([]byte(`{"resourceType":"Bundle","type":"document","identifier":{"value":[]},"entry":[null,{"resource":7}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		u, err := summaries.ParseUpload(body)
		if refused(t, err) {
			return
		}
		number := string(u.Subject())
		c := newFakeShard(number)
		c.must(t, c.make(c.store(u, record.RequestID{1})))
		id := at(c.find(t, number), "entry.0.resource.masterIdentifier.value")
		got := c.get(t, number, id)
		entries := gjson.Get(got, "entry").Array()
		if !json.Valid([]byte(got)) || len(entries) != int(gjson.Get(got, "total").Int()) {
			t.Fatalf("answered %s", got)
		}
		if entries[0].Get("resource.resourceType").String() != "Composition" || entries[len(entries)-1].Get("resource.resourceType").String() != "Patient" {
			t.Fatalf("order of %s", got)
		}
	})
}

// FuzzAlert checks that any body is either rejected with an issue, or has a valid NHS number.
func FuzzAlert(f *testing.F) {
	f.Add([]byte(alert(ann)), "200000000115")
	f.Add([]byte(`{"resourceType":"AuditEvent","source":[],"agent":[7]}`), "")
	f.Fuzz(func(t *testing.T, body []byte, asid string) {
		a, err := summaries.ParseAlert(body, asid)
		if refused(t, err) {
			return
		}
		if _, ok := fhir.ParseNumber(string(a.Subject())); !ok || !json.Valid(raise(t, a, record.RequestID{}).Mutation.Appends[0].Body) {
			t.Fatal("an alert about nobody, or no JSON")
		}
	})
}

// FuzzPermission checks that any body is either rejected with an issue, or sets a valid permission.
func FuzzPermission(f *testing.F) {
	f.Add([]byte(permission(ann, "No")))
	f.Add([]byte(`{"resourceType":"Parameters","parameter":[{"name":"setPermissions","part":[{}]}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		p, err := summaries.ParsePermission(body)
		if refused(t, err) {
			return
		}
		number := string(p.Subject())
		c := newFakeShard(number)
		c.must(t, c.upload(summary(number, firstID)))
		c.must(t, c.make(c.setPermission(p, record.RequestID{})))
		switch shown := at(c.find(t, number), "entry.0.resource.securityLabel.0.coding.0.code"); shown {
		case "Ask", "Yes":
		case "":
			if got := c.find(t, number); got != refusal {
				t.Fatal(got)
			}
		default:
			t.Fatal(shown)
		}
	})
}

// refused reports whether a body was rejected, and fails the test unless that was a client error.
func refused(t *testing.T, err error) bool {
	var i *fhir.Issue
	if err != nil && (!errors.As(err, &i) || i.Status < 400 || i.Status >= 500) {
		t.Fatal(err)
	}
	return err != nil
}
