package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/services/prescriptions"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// orderedPharmacy is the pharmacy in the transcripts' messages.
const orderedPharmacy = "VNE51"

func nominationOf(pharmacy string) string {
	return `{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy","valueReference":` +
		`{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + pharmacy + `"}}}`
}

// nominationRace is a download by a patient's pharmacy, while she nominates another through a different data centre.
type nominationRace struct {
	merged, byLoad bool
	// lead is how long before the download the change starts. It may be negative.
	lead time.Duration
}

// run reports whether the former pharmacy received the prescription.
func (c nominationRace) run(w *raceWorld) (received bool) {
	i := 100 + 2*int(w.patients.Add(1))
	patient, under, old, chosen := someoneAt(i), someoneAt(i), fmt.Sprint("FA", i), fmt.Sprint("FB", i)
	nominating := func(pharmacy string) string {
		return patient.line("U", `,"extension":[`+nominationOf(pharmacy)+`]`, "")
	}
	w.centres[0].load(nominating(old))
	if c.merged {
		under = someoneAt(i + 1)
		w.centres[0].load(mergedInto(under, patient.number))
	}
	id := fmt.Sprintf("%06d-A83008-E4287", i)
	id += string(prescriptions.CheckCharacter(id))
	send := func(as, path, name, pharmacy string, edits ...string) gjson.Result {
		fill := strings.NewReplacer(prescribed, under.number, orderedPharmacy, pharmacy, "E725A8-A83008-E4287S", id)
		body := withJSON(fill.Replace(prescriptionMessage(w.t, name)), edits...)
		return w.centres[1].expect(w.centres[1].send(as, "POST", eps+path, body), 200)
	}
	download := func(pharmacy string) bool {
		resp := send("user:dispenser", "/Task/$release", "release.json", pharmacy, "parameter.0", "")
		return resp.Get("parameter.0.resource.total").Int() == 1
	}
	send("user:prescriber", "/$process-message", "order.json", old)
	version := w.centres[2].readPatient(patient.number).Header().Get("Etag")
	var change sync.WaitGroup
	change.Go(func() {
		clustertest.Pause(w.t, 5*time.Second-c.lead)
		if c.byLoad {
			w.centres[2].load(nominating(chosen))
			return
		}
		body := `{"patches":[{"op":"replace","path":"/extension/0","value":` + nominationOf(chosen) + `}]}`
		w.centres[2].expect(w.centres[2].ask("user:clinician", "PATCH", pds+"/Patient/"+patient.number, body,
			"If-Match", version, "Content-Type", "application/json-patch+json"), 200)
	})
	clustertest.Pause(w.t, 5*time.Second)
	received = download(old)
	change.Wait()
	clustertest.Pause(w.t, 5*time.Second)
	if download(chosen) == received {
		w.t.Errorf("%+v: both pharmacies or neither received the prescription", c)
	}
	if received {
		send("user:dispenser", "/Task", "return.json", old, "focus.identifier.value", `"`+uuid.NewString()+`"`)
		if download(old) || !download(chosen) {
			w.t.Errorf("%+v: the returned prescription does not go to the new pharmacy", c)
		}
	}
	return received
}

func TestANominationAndAReleaseHaveOneOrder(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newRaceWorld(t)
		leads := []time.Duration{-1000, 5000, 0, -30, 200, -100, -80, -60, -45, -15, 30, 100, 400, 800}
		var trials sync.WaitGroup
		for _, c := range []nominationRace{{}, {merged: true}, {byLoad: true}, {merged: true, byLoad: true}} {
			for _, lead := range leads[:testenv.Size(5, len(leads))] {
				race := c
				race.lead = lead * time.Millisecond
				trials.Go(func() {
					received := race.run(w)
					serial := lead == -1000 || lead == 5000
					if serial && received != (lead < 0) {
						t.Errorf("%+v: the former pharmacy received it: %t", race, received)
					}
				})
			}
		}
		trials.Wait()
	})
}

// withProduct sets the product and the quantity of the line in an entry of a notification.
func withProduct(body string, entry int, code string, quantity int) string {
	path := fmt.Sprintf("entry.%d.resource.", entry)
	return withJSON(body, path+"medicationCodeableConcept", snomedConcept(code, "Product "+code),
		path+"quantity.value", fmt.Sprint(quantity))
}

// withAnotherPack appends a copy of the line in an entry of a notification, with a product and a quantity of its own.
func withAnotherPack(body string, entry int, code string, quantity int) string {
	end := int(gjson.Get(body, "entry.#").Int())
	line := withJSON(gjson.Get(body, fmt.Sprint("entry.", entry)).Raw,
		"fullUrl", fmt.Sprintf(`"urn:uuid:00000000-0000-4000-8000-%012d"`, end))
	return withProduct(withJSON(body, "entry.-1", line), end, code, quantity)
}

func TestExportsAndRecallsHaveEachSuppliedProduct(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newRaceWorld(t).centres[0]
		s.load(someoneAt(1).but(func(d *details) { d.number = prescribed }).plain())
		s.prescribe("user:prescriber", "/$process-message", "order.json")
		s.prescribe("user:dispenser", "/Task/$release", "release.json")
		const weak, strong, absent = "410011000001104", "410111000001104", "410211000001104"
		body := withProduct(prescriptionMessage(t, "dispense.json"), 1, weak, 13)
		body = withAnotherPack(body, 1, strong, 14)
		body = withAnotherPack(body, 1, weak, 15)
		s.expect(s.send("user:dispenser", "POST", eps+"/$process-message", body), 200)

		const dispenses = "/Patient/$export?_type=MedicationDispense"
		for code, want := range map[string][]string{weak: {"28"}, strong: {"14"}, modelMedicines[0]: {"14", "28"}, absent: nil} {
			found := s.extract("app:bulk", dispenses+typeFilter("MedicationDispense?code="+code))
			var got []string
			for _, line := range found.output {
				got = append(got, line.Get("quantity.value").Raw)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("%s: quantities %q, want %q", code, got, want)
			}
			s.recall("medicine="+code, "total", fmt.Sprint(min(len(want), 1)))
		}
		whole := s.extract("app:bulk", dispenses)
		s.prescribe("user:dispenser", "/Task", "withdraw.json", "focus.identifier.value", gjson.Get(body, "identifier.value").Raw)
		if left := s.extract("app:bulk", dispenses+whole.since()).applyTo(whole.applyTo(map[string]string{})); len(left) > 0 {
			t.Errorf("the withdrawal leaves %v", left)
		}
	})
}
