package audit

import (
	"reflect"
	"slices"
	"testing"

	"vertebra/storage/record"
)

// TestOrganisationIsShownOnlyToThePatientConcerned stores an entry, and shows it to each of its two subjects.
func TestOrganisationIsShownOnlyToThePatientConcerned(t *testing.T) {
	t.Parallel()
	both := []record.Subject{"9000000009", "9000000017"}
	for name, c := range map[string]struct {
		entry Entry
		shown []bool
	}{
		"a change of a role":        {Entry{Service: "proxies", Status: 200}, []bool{true, false}},
		"a hidden role":             {Entry{Service: "proxies", Status: 404}, []bool{true, false}},
		"a forbidden change":        {Entry{Service: "proxies", Status: 403}, []bool{false, false}},
		"a read through a relative": {Entry{Service: "demographics", Status: 200}, []bool{true, false}},
		"a release of many orders":  {Entry{Service: "prescriptions", Operation: "ReleasePrescriptions"}, []bool{true, true}},
		"a read by a proxy":         {Entry{Mode: modeProxy, Patient: "9000000009", Role: "9000000017"}, []bool{false, true}},
	} {
		e := c.entry
		e.Application, e.Organisation, e.Source, e.Subjects = "app", "B86110", "192.0.2.7", both
		if e.Mode == "" {
			e.Mode = "user-restricted"
		}
		e.SetAbout()
		stored, err := decodeEntry(appendEntry(nil, &e, e.Subjects))
		if err != nil || !reflect.DeepEqual(stored, e) {
			t.Errorf("%s: stored as %+v, error %v", name, stored, err)
		}
		for i, want := range c.shown {
			got, _ := NewPersonView(both[i : i+1]).redact(Record{Entry: stored})
			if (got.Organisation != "") != want || (got.Application != "") != want {
				t.Errorf("%s: subject %d sees %q and %q", name, i, got.Organisation, got.Application)
			}
		}
	}
}

func TestPharmaciesAreRecognised(t *testing.T) {
	t.Parallel()
	p := &pharmacies{known: map[string]bool{"FA001": true}, prescribers: map[string]bool{"A83008": true},
		isListed: func(code string) bool { return code == "FA002" }}
	var hidden []int
	for i, e := range []Entry{
		{Service: "prescriptions", Operation: "ProcessMessage", Organisation: "A83008"},
		{Service: "demographics", Organisation: "RX1"},
		{Service: "demographics", Organisation: "fa001"},
		{Service: "summaries", Organisation: "FA002"},
		{Service: "prescriptions", Operation: "ProcessMessage", Organisation: "FA003"},
		{Service: "prescriptions", Operation: "ReleasePrescriptions", Organisation: "FA004"},
		{Service: "demographics", Organisation: "FA004"},
	} {
		if p.made(&e) {
			hidden = append(hidden, i)
		}
	}
	if !slices.Equal(hidden, []int{2, 3, 4, 5, 6}) {
		t.Errorf("the hidden entries are %v", hidden)
	}
}
