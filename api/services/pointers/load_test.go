package pointers_test

import (
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/pointers"
)

func (s *service) load(t *testing.T, body string) (fhir.Response, error) {
	t.Helper()
	d, q, err := pointers.ParseLoad([]byte(body))
	if err != nil {
		return fhir.Response{}, err
	}
	making, err := pointers.NewPlacement(d, q, requestID(request{}), s.random, s.now)
	if err != nil {
		t.Fatal(err)
	}
	return s.run(pointers.NewLoad(d, making, s.now))
}

// A load creates or replaces a pointer, and does not rewrite an unchanged one.
func TestLoad(t *testing.T) {
	s := newService()
	for _, c := range []struct {
		name, body string
		status     int
		writes     uint64
	}{
		{"new", pointer(t, "Y05868", "Y05868-1", ada, "date", `"2020-01-02T03:04:05Z"`), 201, 2},
		{"again", pointer(t, "Y05868", "Y05868-1", ada, "date", `"2020-01-02T03:04:05Z"`), 200, 0},
		{"again without a date", pointer(t, "Y05868", "Y05868-1", ada), 200, 0},
		{"changed", pointer(t, "Y05868", "Y05868-1", ada, "description", `"new"`, "status", `"superseded"`), 200, 1},
		{"of a suffix", pointer(t, "Y05868.7", "Y05868.7-1", ada), 201, 2},
		{"with relations to what is not there", pointer(t, "Y05868", "Y05868-2", ada, "relatesTo", relating("replaces", "Y05868-0")), 201, 2},
		{"about somebody else", pointer(t, "Y05868", "Y05868-1", grace), 409, 0},
		{"another custodian than the id says", pointer(t, "X26", "Y05868-3", ada), 400, 0},
		{"without an id", pointer(t, "X26", "", ada), 400, 0},
	} {
		before := s.Index
		a, err := s.load(t, c.body)
		if refusal, ok := err.(*pointers.RequestError); ok {
			a.Status = refusal.Status()
		} else if err != nil {
			t.Fatal(err)
		}
		if a.Status != c.status || s.Index-before != c.writes {
			t.Errorf("%s: %d with %d writes, want %d with %d", c.name, a.Status, s.Index-before, c.status, c.writes)
		}
	}
	got := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", ""))
	if got.at("date") != "2020-01-02T03:04:05Z" || got.at("description") != "new" || got.at("status") != "superseded" {
		t.Errorf("loaded %s", got.text)
	}
	if relates := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-2", "")).at("relatesTo.0.code"); relates != "replaces" {
		t.Errorf("relatesTo %q", relates)
	}
}
