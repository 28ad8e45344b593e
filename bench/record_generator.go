package bench

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"vertebra/api/services/pointers"
	"vertebra/bench/people"
	"vertebra/storage/record"
)

const (
	// PointersEach is how many pointers each person has.
	PointersEach = 3
	// SummaryEvery is the number of patients per summary.
	SummaryEvery = 10
	// summaryBytes is the approximate size of a summary. The public examples have 56 KB.
	summaryBytes = 50_000
	// recordOrganisation is the custodian of all pointers.
	recordOrganisation = "A83008"
)

// Records deterministically generates pointers and summaries for the patients of a seed. It is immutable.
type Records struct{ people *people.Generator }

// NewRecords returns the records of the people of a seed.
func NewRecords(seed uint64) Records { return Records{people.New(seed)} }

// rng returns the random source for one kind of record of patient i.
func (r Records) rng(i int, kind uint64) *rand.Rand {
	return rand.New(rand.NewPCG(r.people.Seed()^kind<<32, uint64(i)))
}

// pointerTypes are the types of each person's pointers.
var pointerTypes = [PointersEach][2]string{
	{"736253002", "Mental health crisis plan"}, {"1382601000000107", "ReSPECT form"}, {"736373009", "End of life care plan"},
}

// AppendPointers appends patient i's pointers as NDJSON, with ids in the server's format.
func (r Records) AppendPointers(dst []byte, i int) ([]byte, error) {
	number, rng := r.people.Number(i), rand.NewChaCha8([32]byte{1, byte(i), byte(i >> 8), byte(i >> 16), byte(i >> 24), byte(r.people.Seed())})
	for k := range pointerTypes {
		id, err := pointers.NewID(rng, recordOrganisation, record.Subject(number))
		if err != nil {
			return dst, err
		}
		dst = appendPointer(dst, string(id), string(number), recordOrganisation, k)
		dst = append(dst, '\n')
	}
	return dst, nil
}

// appendPointer appends an organisation's pointer of the kth type.
func appendPointer(dst []byte, id, number, organisation string, k int) []byte {
	kind := pointerTypes[k]
	return fmt.Appendf(dst, `{"resourceType":"DocumentReference","id":%q,"status":"current","docStatus":"final",`+
		`"type":{"coding":[{"system":"http://snomed.info/sct","code":%q,"display":%q}]},`+
		`"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],`+
		`"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},"date":"2024-0%d-12T10:45:41.746Z",`+
		`"author":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}}],`+
		`"custodian":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}},`+
		`"content":[{"attachment":{"contentType":"application/pdf","language":"en-UK","url":"https://records.example.org/documents/%s.pdf","title":%q},`+
		`"format":{"system":"https://fhir.nhs.uk/England/CodeSystem/England-NRLFormatCode","code":"urn:nhs-ic:unstructured","display":"Unstructured document"}}],`+
		`"context":{"practiceSetting":{"coding":[{"system":"http://snomed.info/sct","code":"788002001","display":"Adult mental health service"}]}}}`,
		id, kind[0], kind[1], number, k+1, organisation, organisation, id, kind[1])
}

// HasSummary reports whether person i has a summary.
func (r Records) HasSummary(i int) bool { return i%SummaryEvery == 0 }

// SummaryID is the identifier of person i's summary.
func (r Records) SummaryID(i int) string { return uuidOf(r.rng(i, 2)) }

// AppendSummary appends patient i's summary as a line of NDJSON.
func (r Records) AppendSummary(dst []byte, i int) []byte {
	return append(r.appendBundle(dst, i, r.SummaryID(i), r.rng(i, 3)), '\n')
}

// The statements of a summary.
var (
	statements = []string{"Type 2 diabetes mellitus", "Essential hypertension", "Asthma", "Hypothyroidism", "Atrial fibrillation", "Chronic kidney disease stage 3",
		"Depressive disorder", "Osteoarthritis of knee", "Gastro-oesophageal reflux disease", "Migraine", "Allergy to penicillin", "Anaphylaxis due to bee venom"}
	medicines = []string{"Metformin 500mg tablets", "Amlodipine 5mg tablets", "Salbutamol 100micrograms/dose inhaler CFC free", "Levothyroxine sodium 50microgram tablets",
		"Apixaban 5mg tablets", "Ramipril 2.5mg capsules", "Sertraline 50mg tablets", "Paracetamol 500mg tablets", "Omeprazole 20mg gastro-resistant capsules"}
	notes = []string{"reviewed at the annual check, stable", "patient prefers mornings", "side effects discussed", "dose increased after blood test", "seen by the practice nurse",
		"carer informed and agrees", "repeat in three months", "no known interactions", "referred to the community team", "advised to return if it gets worse"}
)

// appendBundle appends a summary of about summaryBytes, with a Composition, conditions, medicines and the Patient.
func (r Records) appendBundle(dst []byte, i int, id string, rng *rand.Rand) []byte {
	number, begun := r.people.Number(i), len(dst)
	dst = fmt.Appendf(dst, `{"resourceType":"Bundle","id":%q,"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%q},"type":"document",`+
		`"timestamp":"2024-03-14T13:23:10+00:00","entry":[{"fullUrl":"urn:uuid:%s","resource":{"resourceType":"Composition","id":%q,"meta":{"lastUpdated":"2024-03-14T13:23:10+00:00"},`+
		`"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%q},"status":"final",`+
		`"type":{"coding":[{"system":"http://snomed.info/sct","code":"196981000000101","display":"General Practice Summary"}]},`+
		`"category":[{"coding":[{"system":"http://snomed.info/sct","code":"163171000000105","display":"Care Professional Documentation"}]}],`+
		`"subject":{"reference":"Patient/P1"},"date":"2024-03-14","author":[{"reference":"PractitionerRole/R1"}],`+
		`"section":[{"title":"Diagnoses, allergies and medication"}]}}`, id, id, id, uuidOf(rng), uuidOf(rng))
	for k := 1; len(dst)-begun < summaryBytes; k++ {
		of, kind, code, date := statements, `"Condition"`, "code", "recordedDate"
		if k%2 == 0 {
			of, kind, code, date = medicines, `"MedicationStatement","status":"active"`, "medicationCodeableConcept", "dateAsserted"
		}
		what := of[rng.IntN(len(of))]
		dst = fmt.Appendf(dst, `,{"fullUrl":"urn:uuid:%s","resource":{"resourceType":%s,"id":"s%d","subject":{"reference":"Patient/P1"},`+
			`%q:{"coding":[{"system":"http://snomed.info/sct","code":"%d","display":%q}],"text":%q},%q:"%d-%02d","note":[{"text":"%s; %s; %s."}]}}`,
			uuidOf(rng), kind, k, code, 10_000_000+rng.IntN(700_000_000), what, what, date, 1990+rng.IntN(34), 1+rng.IntN(12),
			notes[rng.IntN(len(notes))], notes[rng.IntN(len(notes))], notes[rng.IntN(len(notes))])
	}
	dst = append(dst, `,{"fullUrl":"urn:P1","resource":{"resourceType":"Patient","id":"P1","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":`...)
	return append(strconv.AppendQuote(dst, string(number)), `}]}}]}`...)
}

// uuidOf draws a UUID in upper case.
func uuidOf(rng *rand.Rand) string {
	var b [16]byte
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return strings.ToUpper(uuid.UUID(b).String())
}
