package e2e

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cluster/clustertest"
)

// After a merge, each number's summary counts until a practice uploads one that could know of the other.
func TestSummariesOfMergedNumbersCount(t *testing.T) {
	r := newWholeRecordRig(t)
	third := citizenNumber(1)
	upload := func(number, allergy string) {
		r.mark()
		body := withJSON(summaryOf(number, uuid.NewString()), "id", `"same"`, "entry.0.resource.section.0.text",
			`{"status":"generated","div":`+strconv.Quote(`<div xmlns="http://www.w3.org/1999/xhtml">`+allergy+` rash</div>`)+`}`)
		r.call("user:clinician", "POST", scr+"/Bundle", body).is(201)
		r.mark()
	}
	counts := func(want ...string) {
		t.Helper()
		record := r.everything("user:clinician", "_type=Bundle").is(200)
		for _, body := range []string{
			record.Body.String(),
			r.call("user:clinician", "GET", recordPath+self+"/$summary", "").is(200).Body.String(),
			r.call("user:clinician", "GET", recordSearchPath+self+"?_content=rash&sections=summary", "").is(200).Body.String(),
		} {
			for _, allergy := range []string{"Latex", "Kiwi", "Nuts", "Eggs", "Wasps"} {
				if shown := strings.Contains(body, allergy); shown != strings.Contains(strings.Join(want, " "), allergy) {
					t.Errorf("%s is shown: %t, want only %v, in %s", allergy, shown, want, body)
				}
			}
		}
		urls := map[string]bool{}
		for _, url := range gjson.Get(record.Body.String(), "entry.#.fullUrl").Array() {
			urls[url.Str] = true
		}
		if len(urls) != 1+len(want) {
			t.Errorf("the entries have the URLs %v", urls)
		}
	}
	r.store(someone, "U", "LS1 6AE")
	r.store(third, "U", "LS1 6AE")
	upload(self, "Latex")
	upload(third, "Kiwi")
	r.merge(third, someone)
	upload(someone, "Nuts")
	r.merge(someone, self)
	counts("Latex", "Nuts")
	before := r.mark()
	upload(self, "Eggs")
	counts("Eggs")
	r.everything("user:clinician", "_type=Bundle&"+before).is(200, "total", "3")

	// A change to a merged record is not a new merge.
	r.loadPerson(strings.TrimSuffix(patientWithLocation(someone, "U", "Other"), "}") + `,"pds":{"supersededBy":"` + self + `"}}`)
	counts("Eggs")
	upload(third, "Wasps")
	counts("Wasps")
}

// prescribe sends messages of the transcripts for the patient self, dated now.
func prescribe(s *spine, names ...string) {
	s.t.Helper()
	now := s.Now().UTC()
	fill := strings.NewReplacer("2026-11-20T11:00:00Z", now.Format(time.RFC3339), "2026-11-20", now.Format(time.DateOnly),
		"2027-09-01", now.AddDate(0, 9, 0).Format(time.DateOnly), prescribed, self).Replace
	for _, name := range names {
		as, path, status := "user:dispenser", eps+"/$process-message", 200
		switch name {
		case "order":
			as = "user:prescriber"
		case "release":
			path = eps + "/Task/$release"
		case "claim":
			path = eps + "/Claim"
		case "update":
			as, path, status = "app:dispensing", "/prescription-status-update/", 201
		}
		body := fill(prescriptionMessage(s.t, name+".json"))
		if name == "dispense" { // the transcript's is partial
			body = strings.ReplaceAll(withJSON(body, "entry.2.resource.type.coding.0.code", `"0001"`), `"0003"`, `"0006"`)
		}
		s.expect(s.ask(as, "POST", path, body, "Content-Type", "application/fhir+json"), status)
	}
}

func TestPatientSeesThePharmacysUpdate(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.load(details{self, "Quincey", "Ann", "female", "1984-03-02", "LS1 6AE"}.plain())
		shows := func(want string) {
			t.Helper()
			s.expect(s.ask(recordOwner, "GET", "/prescriptions-for-patients/Bundle", ""), 200,
				"entry.0.resource.entry.0.resource.extension.0.extension.0.valueCoding.code", want)
		}
		prescribe(s, "order", "update")
		shows("Prescriber Approved")
		prescribe(s, "release")
		shows("Ready to Collect")
	})
}

func TestSummaryKeepsMedicinesAndTheirDoses(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		patient := details{self, "Quincey", "Ann", "female", "1984-03-02", "LS1 6AE"}
		s.load(patient.plain())
		prescribe(s, "order", "release", "dispense", "claim")
		s.pass(40 * 24 * time.Hour)
		s.expect(s.ask("user:clinician", "GET", eps+"/Task?patient:identifier="+self, ""), 200, "total", "0")
		has := func(path, want string) {
			t.Helper()
			if body := s.expect(s.ask("user:clinician", "GET", path, ""), 200).Raw; !strings.Contains(body, want) {
				t.Errorf("%s lacks %q: %s", path, want, body)
			}
		}
		supplies := recordPath + self + "/$everything?_type=MedicationDispense"
		for _, path := range []string{
			supplies, recordPath + self + "/$summary", recordPath + self + "/$summary?_at=" + s.Now().UTC().Format(time.RFC3339),
			recordSearchPath + self + "?_content=amoxicillin&sections=prescriptions",
		} {
			has(path, "Amoxicillin")
		}
		dose := gjson.Get(prescriptionMessage(t, "order.json"), "entry.1.resource.dosageInstruction.0.text").Str
		s.load(patient.line("R", "", ""))
		has(recordPath+self+"/$summary", "Amoxicillin 250mg capsules; "+dose)
		s.load(patient.line("V", "", ""))
		has(recordPath+self+"/$everything?_type=MedicationRequest", dose)
	})
}
