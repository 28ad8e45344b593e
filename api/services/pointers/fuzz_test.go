package pointers_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/pointers"
)

// Every body either yields an error with an issue, or a draft that survives being stored and parsed again.
func FuzzDraft(f *testing.F) {
	f.Add([]byte(pointer(f, "Y05868", "Y05868-1", ada)))
	f.Add([]byte(pointer(f, "Y05868", "Y05868-1", ada, "relatesTo", relating("replaces", "Y05868-2"), "content.0.extension", `[{"url":"a"}]`)))
	f.Add([]byte(`{"resourceType":"DocumentReference","status":5,"content":[{}],"category":[[]]}`))
	requester := pointers.Requester{ODS: "Y05868", Application: "app", Types: pointers.KnownTypes()}
	f.Fuzz(func(t *testing.T, body []byte) {
		s := newService()
		if _, err := pointers.ParseCreate(body, requester); err != nil {
			refusedWell(t, err)
		}
		d, err := pointers.ParseUpsert(body, requester)
		if err != nil {
			refusedWell(t, err)
			return
		}
		p, err := pointers.NewPlacement(d, requester, requestID(request{}), s.random, s.now)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.run(p); err != nil {
			refusedWell(t, err) // a relatesTo target is missing
			return
		}
		a, err := pointers.ReadOwn(s, d.Person, d.ID)
		if err != nil {
			t.Fatal(err)
		}
		again, err := pointers.ParseUpdate(string(d.ID), a.Body, requester)
		if err != nil || again.ID != d.ID || again.Person != d.Person {
			t.Fatalf("stored as %s: %v", a.Body, err)
		}
	})
}

func refusedWell(t *testing.T, err error) {
	t.Helper()
	var refusal *pointers.RequestError
	if !errors.As(err, &refusal) || len(refusal.Issues) == 0 || refusal.Status() < 400 || refusal.Status() > 413 {
		t.Fatalf("not refused as a client's mistake: %v", err)
	}
	if _, err := fhir.ParseJSON(refusal.JSON()); err != nil {
		t.Fatalf("outcome %s: %v", refusal.JSON(), err)
	}
}

// An accepted search has a valid NHS number and only permitted types.
func FuzzSearchBody(f *testing.F) {
	f.Add([]byte(`{"subject:identifier":"https://fhir.nhs.uk/Id/nhs-number|` + ada + `","type":"` + crisisPlan + `"}`))
	f.Add([]byte(`{"subject:identifier":null,"extra":[]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, audience := range []pointers.Audience{pointers.Consumer, pointers.Producer} {
			search, err := pointers.ParseSearchBody(audience, body, pointers.Requester{ODS: "RX898", Types: []string{crisisPlan}})
			if err != nil {
				refusedWell(t, err)
			} else if _, ok := fhir.ParseNumber(string(search.Person)); !ok {
				t.Fatalf("a search for nobody in %q", body)
			}
		}
	})
}

// An accepted organisation is a valid ID prefix.
func FuzzRequester(f *testing.F) {
	f.Add(headers("RX898.001", "allow-all-pointer-types")["NHSD-Connection-Metadata"])
	f.Fuzz(func(t *testing.T, metadata string) {
		all := headers("RX898")
		all["NHSD-Connection-Metadata"] = metadata
		q, err := pointers.ParseRequester(access.Headers(func(name string) (string, bool) {
			for _, known := range []string{"X-Request-Id", "NHSD-Correlation-Id", "NHSD-Connection-Metadata", "NHSD-Client-RP-Details"} {
				if strings.EqualFold(known, name) {
					return all[known], true
				}
			}
			return "", false
		}))
		if err != nil {
			refusedWell(t, err)
			return
		}
		if id, ok := pointers.ParseID(q.Organisation() + "-1"); !ok || id.Producer() != q.Organisation() {
			t.Fatalf("organisation %q", q.Organisation())
		}
	})
}
