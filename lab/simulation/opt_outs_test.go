package simulation

import (
	"bytes"
	"net/http"
	"net/url"
	"time"

	"vertebra/bench/call"
)

// optOuts is a workload of opt-outs whose narrative contains the patient's address. It must be visible until the
// patient is restricted, and not afterwards.
type optOuts struct{ Reads []optOutRead }

type optOutRead struct {
	At                     time.Duration
	Restricted, HasAddress bool
}

const (
	consents = "/national-data-opt-out/STU3/Consent"
	consent  = `{"resourceType":"Consent","text":{"status":"generated","div":"<div>Lives at 1 Test Street, LS1 4AP.</div>"},"status":"active",` +
		`"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1",` +
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1","code":"OP"}]}}],` +
		`"patient":{"reference":%[1]q},"consentingParty":[{"reference":%[1]q}],"dateTime":"2017-12-14T11:15:33+00:00",` +
		`"organization":[{"reference":"https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],` +
		`"policy":[{"authority":"https://www.gov.uk/","uri":"https://www.gov.uk/x"}],"purpose":[{"system":"https://snomed.info/sct","code":"370856009"}]}`
)

func (o *optOuts) work(w *world, ready func()) {
	clerk := clinician()
	clerk.Set("Nhsd-User-Roles", "R8010")
	c := w.client("opt-outs", clerk)
	defer c.Close()
	ready()
	for place := firstOptedOut; c.rest(4 * time.Minute); place++ {
		p := patient{Place: place}
		reference := "https://demographics.spineservices.nhs.uk/STU3/Patient/" + p.number()
		record := post(consents, consent, reference)
		record.Header.Set("Content-Type", "application/fhir+json")
		if !c.load(p.resource("P99999")) || !c.expect(http.StatusCreated, "an opt-out", c.send(httpPort, record)) {
			return
		}
		for _, p.Restricted = range []bool{false, true} {
			if p.Restricted && !c.load(p.resource("P99999")) {
				return
			}
			if a := c.send(httpPort, call.New(http.MethodGet, consents+"?patient="+url.QueryEscape(reference))); c.expect(http.StatusOK, "a search for an opt-out", a) {
				o.Reads = append(o.Reads, optOutRead{w.bus.Now(), p.Restricted, bytes.Contains(a.Body, []byte("LS1 4AP"))})
			}
		}
	}
}

func (o *optOuts) check(v *verdict) {
	for _, read := range o.Reads {
		v.checked++
		if read.HasAddress == read.Restricted {
			v.report("opt-out shown wrongly", "%+v", read)
		}
	}
}
