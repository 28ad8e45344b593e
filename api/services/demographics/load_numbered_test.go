package demographics_test

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/services/demographics"
)

func numbered(t *testing.T, id string) []byte {
	t.Helper()
	line, given, err := demographics.WithTestNumber([]byte(`{"resourceType":"Patient","id":"` + id + `","identifier":[{"system":"urn:x","value":"7"}]}`))
	if err != nil || !given {
		t.Fatal(given, err)
	}
	return line
}

// TestTestNumbers checks that derived numbers are stable, and that collisions are rejected.
func TestTestNumbers(t *testing.T) {
	const number = "9932675342"
	s, first, second := newShelf(), numbered(t, "person-16106"), numbered(t, "person-16609")
	if a, b := gjson.GetBytes(first, "id").Str, gjson.GetBytes(second, "id").Str; a != number || b != number {
		t.Fatalf("numbers %s and %s", a, b)
	}
	s.load(t, string(first))
	s.load(t, string(first))
	if got := s.Records[patientKey(number)]; got.Version != 1 || !strings.Contains(string(got.Body), `{"system":"urn:x","value":"7"}`) {
		t.Errorf("stored: %s", got.Body)
	}
	seed, err := demographics.ParseSeed(second)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := runLoad(s, seed); err == nil || !strings.Contains(diagnostics(err), "another person") {
		t.Errorf("another person was loaded over the first: %v", err)
	}
	s.load(t, `{"resourceType":"Patient","id":"`+number+`"}`) // a line with the number itself
	if seed, err = demographics.ParseSeed(first); err != nil {
		t.Fatal(err)
	}
	if _, err := runLoad(s, seed); err == nil {
		t.Error("loaded over a person whose own number it is")
	}
}

// TestNoTestNumber checks that a Patient keeps an NHS number even if it is invalid or in an unusual field.
func TestNoTestNumber(t *testing.T) {
	for _, line := range []string{
		`{"resourceType":"Patient","id":"999 000 0018"}`, `{"resourceType":"Patient","id":"9990000019"}`,
		`{"resourceType":"Patient","id":"a","identifier":[{"value":"9990000018"}]}`,
		`{"resourceType":"Patient","id":"a","identifier":[{"system":"http://nhs.example/number","value":"9990000018"}]}`,
		`{"resource":{"resourceType":"Patient","id":"9990000018"},"pds":{}}`,
		`{"resourceType":"DocumentReference","id":"a"}`, `{"resourceType":"Patient","id":"a","identifier":{}}`, `"9990000018"`, `{`,
	} {
		if got, given, err := demographics.WithTestNumber([]byte(line)); given || err != nil || string(got) != line {
			t.Errorf("%s: %s, %v, %v", line, got, given, err)
		}
	}
	if _, _, err := demographics.WithTestNumber([]byte(`{"resourceType":"Patient"}`)); err == nil {
		t.Errorf("without an id: %v", err)
	}
}
