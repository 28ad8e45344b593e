package demographics_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// publicBase is the base URL of links.
const publicBase = "https://api.service.nhs.uk"

// The people of the fixtures in testdata.
const (
	fullNumber     = "9990000018"
	deceasedNumber = "9000000009"
	bareNumber     = "9000000017"
	absentNumber   = "9000000025"
)

var (
	worker     = access.Caller{Mode: access.HealthcareWorker, RoleIDs: []string{"1"}}
	app        = access.Caller{Mode: access.Application}
	privileged = access.Caller{Mode: access.PrivilegedApplication}
	registrar  = access.Caller{Mode: access.HealthcareWorker, Privileged: true}
)

func patient(number string) access.Caller {
	return access.Caller{Mode: access.Patient, Patient: number, IdentityProofing: "P9.Cp.Cd"}
}

func now() time.Time { return time.Date(2024, 5, 6, 12, 0, 0, 0, time.UTC) }

// store writes a patient unconditionally.
func (s *shelf) store(t testing.TB, p demographics.Person) {
	t.Helper()
	writes, err := demographics.PersonWrites(p)
	if err != nil {
		t.Fatal(err)
	}
	s.MustApply(t, record.Mutation{Time: now().UnixMicro(), Writes: writes})
}

func (s *shelf) patient(number string) []byte {
	return s.Records[record.Key{Subject: record.Subject(number), Table: record.Demographics}].Body
}

// shelfWith returns a shard with the patients in testdata, after applying the edits.
func shelfWith(t testing.TB, edits ...func(*fhir.Value)) *shelf {
	t.Helper()
	s := newShelf()
	for _, name := range []string{"full", "deceased", "bare"} {
		text, err := os.ReadFile(filepath.Join("testdata", "patient_"+name+".json"))
		if err != nil {
			t.Fatal(err)
		}
		tree, err := fhir.ParseJSON(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, edit := range edits {
			edit(tree)
		}
		s.store(t, personOf(t, tree.JSON()))
	}
	return s
}

func personOf(t testing.TB, body []byte) demographics.Person {
	t.Helper()
	number, ok := fhir.ParseNumber(get(t, body, "id"))
	if !ok {
		t.Fatal("a fixture without a valid number")
	}
	version, err := strconv.ParseUint(get(t, body, "meta.versionId"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return demographics.Person{Number: number, Version: version, Body: body}
}

// security returns an edit that sets the confidentiality.
func security(code string) func(*fhir.Value) {
	return func(tree *fhir.Value) {
		tree.Get("meta").Get("security").At(0).Set("code", fhir.NewString(code))
	}
}

// get returns the JSON value at a dotted path, or "".
func get(t testing.TB, body []byte, path string) string {
	t.Helper()
	v, ok := lookup(t, body, path)
	if !ok {
		return ""
	}
	return fmt.Sprint(v)
}

func lookup(t testing.TB, body []byte, path string) (any, bool) {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	for step := range strings.SplitSeq(path, ".") {
		switch in := v.(type) {
		case map[string]any:
			next, ok := in[step]
			if !ok {
				return nil, false
			}
			v = next
		case []any:
			n, err := strconv.Atoi(step)
			if err != nil || n >= len(in) {
				return nil, false
			}
			v = in[n]
		default:
			return nil, false
		}
	}
	return v, true
}

// issueOf is an error as a client sees it: status, code and diagnostics.
func issueOf(err error) string {
	if err == nil {
		return ""
	}
	var issue *fhir.Issue
	if !errors.As(err, &issue) {
		return "fault: " + err.Error()
	}
	return strings.TrimSpace(fmt.Sprint(issue.Status, " ", issue.Coding.Code, " ", issue.Diagnostics))
}
