package pointers_test

import (
	"errors"
	"strings"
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

// countRecords returns the number of stored records, without the receipts that outlive a pointer.
func (s *service) countRecords() (count int) {
	for key := range s.Records {
		if !strings.HasPrefix(key.Rest, "loaded/") {
			count++
		}
	}
	return count
}

// A load does not undo a producer's later change, whether it repeats its line or changes it.
func TestLoadKeepsAProducersChanges(t *testing.T) {
	const producer, first, path = "Y05868", "Y05868-1", "/DocumentReference/Y05868-1"
	line := pointer(t, producer, first, ada)
	create := func(body string) request { return producing(producer, "PUT", "/DocumentReference", body) }
	supersede := func(old, id string) request {
		return create(pointer(t, producer, id, ada, "relatesTo", relating("replaces", old)))
	}
	corrected := pointer(t, producer, first, ada, "description", `"corrected"`)
	update, remove := producing(producer, "PUT", path, corrected), producing(producer, "DELETE", path, "")
	for name, c := range map[string]struct {
		loaded   bool
		requests []request
	}{
		"updated":                  {true, []request{update}},
		"deleted":                  {true, []request{remove}},
		"deleted and created":      {true, []request{remove, create(corrected)}},
		"superseded":               {true, []request{supersede(first, "Y05868-2")}},
		"superseded twice":         {true, []request{supersede(first, "Y05868-2"), supersede("Y05868-2", "Y05868-3")}},
		"updated, never loaded":    {false, []request{create(line), update}},
		"deleted, never loaded":    {false, []request{create(line), remove}},
		"superseded, never loaded": {false, []request{create(line), supersede(first, "Y05868-2")}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newService()
			if c.loaded {
				if _, err := s.load(t, line); err != nil {
					t.Fatal(err)
				}
			}
			for _, r := range c.requests {
				if got := s.call(t, r); got.status >= 300 {
					t.Fatal(got.text)
				}
			}
			read := producing(producer, "GET", path, "")
			want := s.call(t, read)
			for _, again := range []string{line, pointer(t, producer, first, ada, "description", `"other"`)} {
				_, err := s.load(t, again)
				if rejection, ok := errors.AsType[*pointers.RequestError](err); !ok || rejection.Status() != 422 {
					t.Errorf("the load returns %v, want status 422", err)
				}
				if got := s.call(t, read); got.text != want.text {
					t.Errorf("got %s, want %s", got.text, want.text)
				}
			}
		})
	}
}

// Only a producer's change keeps a line out, and never another line.
func TestLoadFollowsItsOwnLines(t *testing.T) {
	s := newService()
	successor := pointer(t, "Y05868", "Y05868-2", ada, "relatesTo", relating("replaces", "Y05868-1"))
	if _, err := s.load(t, successor); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"a", "b", "a"} {
		if _, err := s.load(t, pointer(t, "Y05868", "Y05868-1", ada, "description", `"`+text+`"`)); err != nil {
			t.Fatal(err)
		}
		if got := s.call(t, producing("Y05868", "GET", "/DocumentReference/Y05868-1", "")); got.at("description") != text {
			t.Errorf("got %s, want the description %q", got.text, text)
		}
	}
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
