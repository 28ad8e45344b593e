package people_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// number returns a test NHS number for a letter.
func number(letter string) fhir.Number { return fhir.Number(strings.Repeat(letter, 10)) }

// linked builds a shard from a description: "a>b" is merged into b, "b<a" lists a as merged into b, "a!" is invalidated
// and "aR" is restricted.
func linked(t *testing.T, links string) people.ViewFunc {
	t.Helper()
	s := recordtest.New()
	for _, link := range strings.Fields(links) {
		of := number(link[:1])
		if strings.Contains(link, "<") {
			m := people.MergeList{Of: of}
			for _, old := range link[2:] {
				m.Numbers = append(m.Numbers, number(string(old)))
			}
			put := txn.Rule(record.Subject(of), func(tx *txn.Tx) error { m.Put(tx); return nil })
			if _, err := s.Decide(record.Subject(of), record.RequestID{}, put); err != nil {
				t.Fatal(err)
			}
			continue
		}
		a := people.Attributes{AccessStatus: people.AccessStatus{Security: people.Unrestricted}}
		switch link[1:2] {
		case ">":
			a.Status = people.Status{State: people.Superseded, MergedInto: number(link[2:])}
		case "!":
			a.Status.State = people.Invalidated
		case "R":
			a.Security = people.Restricted
		}
		attributes, err := a.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		s.Records[people.Key(of)] = record.Record{Key: people.Key(of), Version: 1, Attributes: attributes, Body: []byte("{}")}
	}
	return func(_ context.Context, _ record.Subject, look func(record.Reader) error) error { return look(s) }
}

// TestNumbers checks that each of a patient's numbers leads to exactly that patient's numbers.
func TestNumbers(t *testing.T) {
	for _, c := range []struct{ links, from, numbers, retained string }{
		{"", "a", "a", "a"}, // an unknown number
		{"a.", "a", "a", "a"},
		{"a>b b. b<a", "a", "ab", "b"},
		{"a>b b. b<a", "b", "ba", "b"},
		{"a>b b>c c. d>c b<a c<bd", "b", "bcad", "c"},
		{"a. b. b<a", "b", "b", "b"},         // the merge was undone
		{"a>c b. c. b<a c<a", "b", "b", "b"}, // merged elsewhere
		{"a>b b>a a<b b<a", "a", "", ""},     // a cycle
	} {
		s := linked(t, c.links)
		numbers, err := s.Numbers(t.Context(), number(c.from))
		found := ""
		for _, n := range numbers {
			found += string(n[:1])
		}
		if circle := errors.Is(err, people.ErrCircle); circle != (c.numbers == "") || !circle && (err != nil || found != c.numbers) {
			t.Errorf("%s: from %s: %s %v", c.links, c.from, found, err)
		}
		holder, err := s.Survivor(t.Context(), number(c.from))
		if circle := errors.Is(err, people.ErrCircle); circle != (c.retained == "") || !circle && (err != nil || holder.Number != number(c.retained)) {
			t.Errorf("%s: from %s: retained %s %v", c.links, c.from, holder.Number, err)
		}
	}
}

// TestSurvivor checks that the result has the strictest confidentiality in the chain and the survivor's redaction.
func TestSurvivor(t *testing.T) {
	for _, c := range []struct {
		links       string
		security    people.Security
		invalidated bool
		concealed   bool
	}{
		{"a. ", people.Unrestricted, false, false},
		{"a>b bR", people.Restricted, false, true},
		{"a>b b!", people.Unrestricted, true, true},
	} {
		h, err := linked(t, c.links).Survivor(t.Context(), number("a"))
		if err != nil || h.Security != c.security || h.Invalidated != c.invalidated || (h.Restrictions != nil) != c.concealed {
			t.Errorf("%s: %+v %v", c.links, h, err)
		}
	}
}

func TestResolve(t *testing.T) {
	patient := func(letter string) access.Caller {
		return access.Caller{Mode: access.Patient, Patient: string(number(letter))}
	}
	for name, c := range map[string]struct {
		caller          access.Caller
		redacted, other bool
	}{
		"worker":                {access.Caller{Mode: access.HealthcareWorker}, true, false},
		"privileged":            {access.Caller{Mode: access.PrivilegedApplication}, false, false},
		"merged number":         {patient("a"), true, false},
		"surviving number":      {patient("b"), true, false},
		"merge that was undone": {patient("c"), true, true},
	} {
		for _, start := range []string{"a", "b"} {
			visits := 0
			p, err := people.Resolve(t.Context(), linked(t, "a>b bR b<ac cR"), c.caller, number(start),
				func(record.Reader, people.Holder) error { visits++; return nil })
			if err != nil || visits != 2 || p.Number != number("b") || p.Security != people.Restricted ||
				(p.Redaction != nil) != c.redacted || p.OtherPatient != c.other {
				t.Errorf("%s, from %s: %+v after %d visits, %v", name, start, p, visits, err)
			}
		}
	}
}
