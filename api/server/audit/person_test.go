package audit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// TestPersonView checks which accesses a patient sees, and which count towards the limit.
func TestPersonView(t *testing.T) {
	const me, formerly, another = "9000000009", "9990000018", "9990000034"
	access := func(change func(*audit.Entry)) audit.Entry {
		e := audit.Entry{Mode: "user-restricted", Application: "app", User: "555254239107", Role: "555254240100", Organisation: "RX1", Source: "192.0.2.7",
			Service: "demographics", Operation: "Read", Request: "60E0B220", Reason: "told by Dr Smith", Status: 200, Subjects: []record.Subject{me}}
		change(&e)
		return e
	}
	own := func(number string) func(*audit.Entry) {
		return func(e *audit.Entry) { e.Mode, e.User, e.Patient = "patient-access", "", number }
	}
	for name, c := range map[string]struct {
		entry audit.Entry
		times int
		total int64 // -1 means an error
	}{
		"read by staff":                      {access(func(*audit.Entry) {}), 1, 1},
		"refused to staff":                   {access(func(e *audit.Entry) { e.Status = 403 }), 1, 1},
		"as many as are shown":               {access(func(*audit.Entry) {}), audit.MaxResults, audit.MaxResults},
		"more than are shown":                {access(func(*audit.Entry) {}), audit.MaxResults + 1, -1},
		"child protection":                   {access(func(e *audit.Entry) { e.Service = "safeguarding" }), 3 * audit.MaxResults, 0},
		"strangers":                          {access(func(e *audit.Entry) { e.Mode, e.User, e.Status = "", "", 401 }), 3 * audit.MaxResults, 0},
		"own questions of years":             {access(own(me)), 10 * audit.MaxResults, audit.MaxResults},
		"own questions under another number": {access(own(formerly)), 10 * audit.MaxResults, audit.MaxResults},
		"another patient":                    {access(own(another)), 1, 1},
		"more of another patient":            {access(own(another)), audit.MaxResults + 1, -1},
	} {
		view := audit.NewPersonView([]record.Subject{me, formerly})
		for i := range c.times {
			r := audit.Record{Log: "n1@ab", Number: uint64(i), Entry: c.entry}
			r.Time = int64(i)
			if !view.Add(&r) && c.total >= 0 {
				t.Errorf("%s: refused at %d", name, i)
			}
			view.Add(&r) // a duplicate
		}
		resp, err := view.Response()
		if c.total < 0 {
			if err == nil {
				t.Errorf("%s: not refused", name)
			}
			continue
		}
		if total := gjson.GetBytes(resp.Body, "total").Int(); err != nil || total != c.total || gjson.GetBytes(resp.Body, "entry.#").Int() != total {
			t.Errorf("%s: %d, want %d: %v", name, total, c.total, err)
		}
		if newest := gjson.GetBytes(resp.Body, "entry.0.resource.id").String(); c.total > 0 && newest != fmt.Sprint("n1.ab.", c.times-1) {
			t.Errorf("%s: begins with %s", name, newest)
		}
		for _, hidden := range []string{"5552542", "192.0.2.7", "60E0B220", "Smith", another} {
			if strings.Contains(string(resp.Body), hidden) {
				t.Errorf("%s: tells %s", name, hidden)
			}
		}
	}
}

// Accesses by others take priority over the patient's own.
func TestPersonViewWithBoth(t *testing.T) {
	view := audit.NewPersonView([]record.Subject{"9000000009"})
	for i := range 3 * audit.MaxResults {
		r := audit.Record{Log: "n1@ab", Number: uint64(i), Entry: audit.Entry{Time: int64(i), Mode: "patient-access", Patient: "9000000009", Status: 200}}
		if i < audit.MaxResults-1 {
			r.Mode, r.Patient, r.Organisation = "application-restricted", "", "RX1"
		}
		if !view.Add(&r) {
			t.Fatal(i)
		}
	}
	resp, err := view.Response()
	if err != nil || gjson.GetBytes(resp.Body, "total").Int() != audit.MaxResults || strings.Count(string(resp.Body), "RX1") != audit.MaxResults-1 {
		t.Errorf("%v %.300s", err, resp.Body)
	}
}
