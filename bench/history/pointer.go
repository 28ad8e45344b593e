package history

import (
	"encoding/binary"
	"iter"
	"math/rand/v2"

	"vertebra/api/services/pointers"
	"vertebra/storage/record"
)

// plans are the types of pointer, most frequent first.
var plans = [...]term{
	{"736253002", "Mental health crisis plan"},
	{"2181441000000107", "Personalised Care and Support Plan"},
	{"887701000000100", "Emergency health care plan"},
	{"735324008", "Treatment escalation plan"},
	{"736366004", "Advanced care plan"},
	{"736373009", "End of life care plan"},
}

// Pointers yields the DocumentReferences that were published in the span, oldest first.
func (p *Patient) Pointers(span Span) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		gp := p.practice
		for at, rng := range p.events(streamPointers, 1+p.use/10, span) {
			var seed [32]byte
			binary.BigEndian.PutUint64(seed[:], rng.Uint64())
			id, err := pointers.NewID(rand.NewChaCha8(seed), gp.ods, record.Subject(p.person.Number))
			plan := common(rng, plans[:])
			pointer := object{
				"resourceType", "DocumentReference", "id", string(id), "status", "current", "docStatus", "final",
				"type", gp.concept(snomed, plan), "category", list{gp.concept(snomed, term{"734163000", "Care plan"})},
				"subject", logical("nhs-number", string(p.person.Number)), "date", at.Format("2006-01-02T15:04:05.000Z"),
				"author", list{logical("ods-organization-code", gp.ods)},
				"custodian", logical("ods-organization-code", gp.ods),
				"description", when(gp.verbose, plan.display+" from "+gp.name),
				"content", list{object{
					"attachment", object{
						"contentType", "application/pdf", "language", "en-GB", "title", plan.display,
						"url", "https://records.example.org/" + gp.ods + "/" + gp.uuid(rng) + ".pdf",
					},
					"format", object{
						"system", "https://fhir.nhs.uk/England/CodeSystem/England-NRLFormatCode",
						"code", "urn:nhs-ic:unstructured", "display", "Unstructured document",
					},
				}},
				"context", object{"practiceSetting", gp.concept(snomed,
					term{"788002001", "Adult mental health service"})},
			}
			if !yield(gp.encode(pointer), err) {
				return
			}
		}
	}
}
