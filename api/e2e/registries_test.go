package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

func (s registryRig) implantRecalls() {
	const as, device = "app:implants", recallPath + "?device=05012345678900"
	s.setPatient(2, "R")
	s.setPatient(3, "V")
	store := func(i int, serial string, values ...string) string {
		return implantPath + "/" + s.expect(s.ask(as, "POST", implantPath, hipImplant(citizenNumber(i), serial)), 201, values...).Get("id").Str
	}
	left, right := store(1, "S1"), store(1, "S2", "source.identifier.value", "RR8")
	store(2, "S3", "source", "")
	s.expect(s.ask(as, "GET", store(3, "S4", "source", ""), ""), 404)
	s.expect(s.ask(asCitizen(2), "GET", left, ""), 403)
	s.get("app:recall", device, "total", "2", "withheld", "1")
	s.get("app:recall", device+"&serial=s3", "total", "1", "people.0.organisation", "")
	s.get("app:recall", recallPath+"?medicine=05012345678900", "total", "0")

	s.setPatient(4, "U")
	s.merge(1, 4)
	number := citizenNumber(4)
	s.expect(s.ask(as, "POST", implantPath, hipImplant(number, "S1")), 409, "issue.0.code", "duplicate")
	s.expect(s.put(as, left, hipImplant(citizenNumber(2), "S1"), 1), 400)
	s.expect(s.put(as, left, hipImplant(number, "S1", "status", `"completed"`, "timingPeriod.end", `"2025-01-02"`), 1), 200)
	removed := `people.#(nhsNumber=="` + number + `").removed`
	s.get("app:recall", device, removed, "")
	s.expect(s.put(as, right, hipImplant(number, "S2", "status", `"entered-in-error"`), 1), 200)
	s.get("app:recall", recallPath+"?lot=h4471", removed, "2025-01-02")
	s.get(oldGP, implantPath+ofPatient+number, "total", "1")

	group := s.group("app:bulk", "in place", "DeviceUseStatement?device=5012345678900&lot-number=h4471&status=active")
	if members := s.extract("app:bulk", group+"/$export?_type=Patient").output; len(members) != 1 || members[0].Get("id").Str != citizenNumber(2) {
		s.t.Errorf("the group has %v, want only the patient whose implant is in place", members)
	}
	s.expect(s.ask("app:bulk-dars", "GET", bulkBase+"/$export?_purpose=research&_typeFilter=DeviceUseStatement%3Flot-number%3D1", ""), 403)
}

func (s registryRig) resultDelivery() {
	s.setPatient(2, "R")
	const address = "entry.5.resource.address.0.city"
	for _, c := range []struct {
		patient, size int
		city          string
	}{{1, 10, "Halifax"}, {2, 10, ""}, {2, 890 << 10, ""}, {9, 60 << 10, "Halifax"}} { // demographics does not have the last
		number, conclusion := citizenNumber(c.patient), strings.Repeat("x", c.size)
		body := labDocument(number, "1", labReportAt+"conclusion", strconv.Quote(conclusion),
			"entry.-1", `{"resource":{"resourceType":"Patient","address":[{"city":"Halifax"}]}}`)
		s.expect(s.ask("app:lab", "POST", labPath, body), 200, address, c.city)
		s.receive("A83008A", address, c.city, labReportAt+"conclusion", conclusion)
		s.get(oldGP, reportsPath+ofPatient+number, "total", "1", "entry.0.resource.conclusion", conclusion)
	}
}

func (s registryRig) lateResults() {
	number := citizenNumber(1)
	report := func(issued, conclusion string) gjson.Result {
		body := labDocument(number, "1", labReportAt+"issued", strconv.Quote(issued),
			labReportAt+"conclusion", strconv.Quote(conclusion))
		return s.expect(s.ask("app:lab", "POST", labPath, body), 200, labReportAt+"conclusion", conclusion)
	}
	id := report("2025-03-04T15:00:00Z", "6.9").Get("id").Str
	s.receive("A83008A", labReportAt+"conclusion", "6.9")
	if late := report("2025-03-04T15:30:00+01:00", "4.0"); late.Get("id").Str != id {
		s.t.Error("the late report has an id of its own")
	}
	s.get(oldGP, resultPath+id, labReportAt+"conclusion", "6.9", "meta.versionId", "1")
	report("2025-03-04T16:00:00+01:00", "6.8")
	s.receive("A83008A", labReportAt+"conclusion", "6.8")
}

func (s registryRig) correctionsAfterAMerge() {
	send := func(number, id, status, day string) string {
		return s.expect(s.ask("app:lab", "POST", labPath, labDocument(number, id, labReportAt+"status", strconv.Quote(status),
			labReportAt+"issued", `"2025-03-`+day+`T15:00:00Z"`,
			"entry.0.resource.identifier", `{"system":"urn:reports","value":"H-1"}`)), 200).Get("id").Str
	}
	s.load(george.plain(), harold.plain())
	id := send(george.number, "1", "final", "10")
	s.load(mergedInto(george, harold.number))
	send(harold.number, "2", "corrected", "12")
	send(harold.number, "3", "amended", "11")
	s.get(oldGP, reportsPath+ofPatient+harold.number, "total", "1", "entry.0.resource.id", id,
		"entry.0.resource.status", "corrected")

	// With one such report under each number, a correction could mean either.
	send(harold.number, "4", "final", "13")
	send(harold.number, "5", "corrected", "14")
	s.get(oldGP, reportsPath+ofPatient+harold.number, "total", "3")
}

func (s registryRig) resultPages() {
	report := func(i, identifier int, values ...string) gjson.Result {
		body := labDocument(citizenNumber(i), fmt.Sprint(identifier), "entry.3.resource.identifier.0.value", `"RR8"`)
		return s.expect(s.ask("app:lab", "POST", labPath, body), 200, values...)
	}
	oldest, second := report(1, 0).Get("id").Str, report(1, 1).Get("id").Str
	for i := range 199 {
		report(1, 2+i)
	}
	s.merge(1, 2)
	report(2, 0, "id", oldest, "meta.versionId", "2")
	first := s.get("app:lab", reportsPath+ofPatient+citizenNumber(2), "total", "201", "entry.#", "200", "entry.0.resource.id", oldest)
	s.get("app:lab", first.Get("link.0.url").Str, "entry.#", "1", "entry.0.resource.id", second, "link", "")
}

func (s registryRig) declinedInvitations() {
	group := s.group("app:bulk", "all", "Patient?gender=female")
	call := func(category string, want ...string) {
		s.t.Helper()
		job := s.kickOff("app:bulk", "POST", group+"/$call", `{"resourceType":"Parameters","parameter":[
			{"name":"category","valueCoding":{"system":"urn:screening","code":"`+category+`"}},
			{"name":"round","valueString":"1"},{"name":"interval","valueString":"P1Y"}]}`)
		var got []string
		for _, invitation := range s.awaitJob("app:bulk", job).output {
			got = append(got, strings.TrimPrefix(invitation.Get("subject.reference").Str, "Patient/")+invitation.Get("medium.0.text").Str)
		}
		slices.Sort(want)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			s.t.Errorf("%s: invited %v, want %v", category, got, want)
		}
	}
	s.expect(s.put(oldGP, choicesPath+citizenNumber(1), declining("breast", "bowel"), 0), 200)
	s.merge(1, 2)
	s.get(asCitizen(2), choicesPath+citizenNumber(2), "provision.provision.#", "2")
	call("breast", citizenNumber(3))
	bySMS := withJSON(declining(), "extension", `[{"url":"urn:vertebra:channel","valueCode":"sms"}]`)
	s.expect(s.put(oldGP, choicesPath+citizenNumber(1), bySMS, 0), 200, "id", citizenNumber(2))
	s.expect(s.put(oldGP, choicesPath+citizenNumber(3), declining("bowel"), 0), 200)
	call("bowel", citizenNumber(2)+"sms")
}

func (s registryRig) researchErasure() {
	line := func(patient int, id string, purposes ...string) string {
		body := `{"resourceType":"Condition","identifier":[{"value":"` + id + `"}],"meta":{"security":[]},"subject":` +
			numberReference(citizenNumber(patient)) + `}`
		for _, code := range purposes {
			body = withJSON(body, "meta.security.-1", `{"system":"http://terminology.hl7.org/CodeSystem/v3-ActReason","code":"`+code+`"}`)
		}
		return body + "\n"
	}
	awaitActivities := func(patient int, want ...string) {
		s.t.Helper()
		s.pass(time.Second)
		s.await(fmt.Sprint("the activities ", want), func() bool { return slices.Equal(s.activities(citizenNumber(patient)), want) })
	}
	s.openSubmissions()
	file := line(1, "care", "TREAT", "HRESCH") + line(2, "merged", "HRESCH") + line(3, "other", "HRESCH")
	for i := range 300 { // more than one batch
		file += line(1, fmt.Sprint(i), "HRESCH")
	}
	s.submit("CLINIC", "1", file)
	if report := s.submissionReport("1"); !strings.HasPrefix(report, "[303,303,") {
		s.t.Fatal(report)
	}
	s.mu.Lock()
	s.accesses = nil
	s.mu.Unlock()
	s.optOut(1)
	awaitActivities(1, "care")
	var audited []string
	s.mu.Lock()
	for _, e := range s.accesses {
		if e.Operation == "Erase" && string(e.Subjects[0]) == citizenNumber(1) {
			audited = append(audited, e.Reason)
		}
	}
	s.mu.Unlock()
	if audited = slices.Compact(audited); !slices.Equal(audited, []string{"records erased: 256", "records erased: 44"}) {
		s.t.Errorf("the audit entries of the erasure say %q", audited)
	}
	s.merge(2, 1)
	awaitActivities(2)
	awaitActivities(3, "other")

	// The second line counts as new, because its identifier no longer leads to the patient.
	s.submit("CLINIC", "2", line(2, "late", "HRESCH")+line(1, "0", "TREAT"))
	if report := s.submissionReport("2"); !strings.HasPrefix(report, "[2,1,0,0,0,1,") || !strings.HasSuffix(report, " 1:opted-out") {
		s.t.Error(report)
	}
	awaitActivities(1, "0", "care")
}
