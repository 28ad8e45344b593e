package simulation

import (
	"net/http"
	"sync"
	"time"
)

// proxies is a workload that revokes and renews a proxy role in turn. As soon as a change is acknowledged, the proxy
// sends every node a read that accepts stale data. Each node must apply the new role or fail to respond.
type proxies struct{ Reads []proxyRead }

type proxyRead struct {
	At      time.Duration
	Node    string
	Revoked bool
	Status  int
}

const (
	roleReason = `{"url":"https://fhir.nhs.uk/England/StructureDefinition/Extension-England-Consent-Status-Reason",` +
		`"valueCodeableConcept":{"coding":[{"code":"ROLE_CHANGED"}]}}`
	byNumber       = `{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}}`
	byOrganisation = `{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}}`
	proxyRole      = `{"resourceType":"Consent","status":"active","scope":{"coding":[{"code":"patient-privacy"}]},` +
		`"category":[{"coding":[{"code":"INFA"}]}],"dateTime":"2026-01-01","policyRule":{"coding":[{"code":"consent"}]},` +
		`"patient":` + byNumber + `,"performer":[` + byNumber + `],"extension":[` + roleReason +
		`,{"url":"https://hl7.org/fhir/5.0/StructureDefinition/extension-Consent.grantor","valueReference":` + byOrganisation + `}]}`
	roleChange = `[{"op":"replace","path":"/status","value":%q},{"op":"add","path":"/extension/-","value":[` + roleReason + `]}]`
)

// signedIn returns the gateway headers of a patient.
func (p patient) signedIn() http.Header {
	return http.Header{
		"Nhsd-Access-Mode": {"patient-access"}, "Nhsd-Application-Id": {"patients"}, "Nhsd-Nhs-Number": {p.number()},
		"Nhsd-Vector-Of-Trust": {"P9.Cp.Cd"}, "Content-Type": {"application/fhir+json"},
	}
}

// clinicianAt returns the gateway headers of a practice's healthcare worker.
func clinicianAt(practice string) http.Header {
	h := clinician()
	h.Set("Nhsd-End-User-Organisation-Ods", practice)
	h.Set("Content-Type", "application/fhir+json")
	return h
}

func (p *proxies) work(w *world, ready func()) {
	const practice = "P99999"
	cared, carer := patient{Place: firstProxy}, patient{Place: firstProxy + 1}
	c := w.client("grantor", clinicianAt(practice))
	defer c.Close()
	c.load(cared.resource(practice))
	c.load(carer.resource(practice))
	ready() // an older release rejects the service until the upgrade is over
	granted := c.send(httpPort, post("/validated-relationships/FHIR/R4/Consent", proxyRole, cared.number(), carer.number(), practice))
	if !c.expect(http.StatusCreated, "a proxy role", granted) {
		return
	}
	for revoked := true; c.rest(45 * time.Second); revoked = !revoked {
		change := post(granted.Header.Get("Location"), roleChange, map[bool]string{true: "inactive", false: "active"}[revoked])
		change.Method = http.MethodPatch
		if !c.expect(http.StatusOK, "a change of a proxy role", c.send(httpPort, change)) {
			return
		}
		p.readEverywhere(w, cared, carer, revoked)
	}
}

// readEverywhere makes one request as the proxy to every machine, all at the same time.
func (p *proxies) readEverywhere(w *world, cared, carer patient, revoked bool) {
	who := cared.signedIn()
	who.Set("Nhsd-Actor-Nhs-Number", carer.number())
	who.Set("Cache-Control", "max-age=60")
	reads := make([]proxyRead, len(w.machines))
	var all sync.WaitGroup
	for i, m := range w.machines {
		all.Go(func() {
			c := w.client("proxy", who)
			defer c.Close()
			if a, err := c.try(m, httpPort, cared.read()); err == nil {
				reads[i] = proxyRead{w.bus.Now(), m.name, revoked, a.Status}
			}
		})
	}
	all.Wait()
	for _, read := range reads {
		if read.Status != 0 {
			p.Reads = append(p.Reads, read)
		}
	}
}

func (p *proxies) check(v *verdict) {
	for _, read := range p.Reads {
		switch v.checked++; {
		case read.Revoked && read.Status != http.StatusForbidden:
			v.report("revoked proxy admitted", "%+v", read)
		case !read.Revoked && read.Status != http.StatusOK && read.Status != http.StatusNotFound: // a stale read may miss the load
			v.report("proxy rejected", "%+v", read)
		}
	}
}
