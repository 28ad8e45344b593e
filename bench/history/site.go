package history

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"vertebra/bench/people"
)

const (
	// staffSize is the number of workers at a site.
	staffSize = 4
	// donors is the number of synthetic patients whose names and addresses are borrowed.
	donors = 1 << 20
)

// site is a practice or a pharmacy.
type site struct {
	*supplier
	ods, name, phone, parent string
	role                     term
	address                  address
	staff                    [staffSize]worker
}

type address struct {
	lines    []string
	postcode string
}

// worker is a prescriber or a dispenser.
type worker struct {
	user, role, registration string
	title, given, family     string
	job                      term
}

func addressOf(p people.Person) address {
	a := address{postcode: p.Postcode}
	for _, line := range gjson.GetBytes(p.Resource, "address.0.line").Array() {
		a.lines = append(a.lines, line.Str)
	}
	return a
}

func digits(rng *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte('0' + rng.IntN(10))
	}
	b[0] = max(b[0], '1')
	return string(b)
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func (g *Generator) practice(ods string) *site {
	return g.site(ods, term{"76", "GP PRACTICE"},
		"Dr", []string{"Surgery", "Medical Centre", "Health Centre", "Practice"},
		term{"R8000", "Clinical Practitioner Access Role"}, term{"R0260", "General Medical Practitioner"})
}

// pharmacy returns a pharmacy whose code has a form that no real one has, so that none downloads its prescriptions.
func (g *Generator) pharmacy(n int) *site {
	return g.site(fmt.Sprintf("ZQ%04X", n), term{"182", "PHARMACY"}, "",
		[]string{"Pharmacy", "Chemist", "Late Night Pharmacy"},
		term{"R8003", "Health Professional Access Role"}, term{"R1290", "Pharmacist"},
		term{"R8008", "Admin/Clinical Support Access Role"})
}

// site borrows the names and the address of synthetic patients.
func (g *Generator) site(ods string, role term, title string, kinds []string, jobs ...term) *site {
	rng := g.rng(streamSite, xxhash.Sum64String(ods), 0)
	chosen := suppliers[rng.IntN(len(suppliers))]
	s := &site{
		supplier: &chosen, ods: ods, role: role,
		phone: "01632" + pick(rng, "", " ") + digits(rng, 6), parent: digits(rng, 2) + pick(rng, "A", "H", "N", "R", "W"),
	}
	for i := range s.staff {
		donor := g.people.Person(rng.IntN(donors))
		s.staff[i] = worker{
			user: digits(rng, 12), role: digits(rng, 12), registration: digits(rng, 7),
			title: title, given: donor.Given[0], family: donor.Family, job: pick(rng, jobs...),
		}
		if i == 0 {
			s.address = addressOf(donor)
		}
	}
	s.name = s.text(strings.TrimLeft(s.address.lines[0], "0123456789 ") + " " + pick(rng, kinds...))
	return s
}

func (w *worker) name() string { return strings.TrimSpace(w.title + " " + w.given + " " + w.family) }

// certificate returns the form of a prescriber's certificate.
func (s *site) certificate(w *worker) *x509.Certificate {
	serial, _ := new(big.Int).SetString(w.user+w.role, 10)
	return &x509.Certificate{
		SerialNumber: serial,
		Subject: pkix.Name{
			Organization: []string{"synthetic"}, OrganizationalUnit: []string{"People", s.ods},
			CommonName: w.user + "_" + w.family + "_" + w.given,
		},
		NotBefore: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
		KeyUsage:              x509.KeyUsageContentCommitment,
		CRLDistributionPoints: []string{"http://crl.example.org/signing/" + s.parent + ".crl"},
	}
}

func (s *supplier) postal(use string, a address) list {
	var lines list
	for _, line := range a.lines {
		lines = append(lines, s.text(line))
	}
	var city any
	if !s.verbose && len(lines) > 1 {
		lines, city = lines[:len(lines)-1], lines[len(lines)-1]
	}
	return list{object{"use", use, "type", when(s.verbose, "both"), "line", lines, "city", city,
		"postalCode", a.postcode}}
}

func (s *site) telecom() list {
	return list{object{"system", "phone", "value", s.phone, "use", "work"}}
}

func (s *site) reference() object {
	return append(logical("ods-organization-code", s.ods), "display", when(s.displays, s.name))
}

// organisation returns the site's Organization. head holds the fields that precede its identifier.
func (s *site) organisation(head ...any) object {
	return append(append(object{"resourceType", "Organization"}, head...),
		"identifier", list{identifier(ids+"ods-organization-code", s.ods)},
		"active", when(s.verbose, true),
		"type", list{s.concept(codes+"organisation-role", s.role)},
		"name", s.name, "telecom", s.telecom(), "address", s.postal("work", s.address),
		"partOf", logical("ods-organization-code", s.parent))
}

// practitionerRole returns a worker's role. id is empty unless the resource is contained.
func (s *site) practitionerRole(w *worker, id string, practitioner, organisation any) object {
	if practitioner == nil {
		practitioner = append(logical("sds-user-id", w.user), "display", s.text(w.name()))
	}
	return object{
		"resourceType", "PractitionerRole", "id", id,
		"identifier", list{identifier(ids+"sds-role-profile-id", w.role)},
		"practitioner", practitioner, "organization", organisation,
		"code", list{s.concept(codes+"NHSDigital-SDS-JobRoleCode", term{"S8000:G8000:" + w.job.code, w.job.display})},
		"telecom", s.telecom(),
	}
}

func (s *site) practitioner(w *worker) object {
	return object{
		"resourceType", "Practitioner",
		"identifier", list{
			identifier(ids+"sds-user-id", w.user), identifier("https://fhir.hl7.org.uk/Id/gmc-number", w.registration),
			when(s.displays, identifier("https://fhir.hl7.org.uk/Id/din-number", w.role[:6])),
		},
		"name", list{object{"family", s.text(w.family), "given", list{s.text(w.given)}, "prefix", list{s.text(w.title)}}},
	}
}
