package service

import (
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/index"
	"vertebra/storage/record"
)

// Administration describes a product given to a patient, for recalls. It shares no memory with the record.
type Administration struct {
	// Codes identify the product, most specific first.
	Codes []string
	// Lot is the lot number as recorded, if any.
	Lot string
	// When is the FHIR dateTime at which the product was given. It is empty if the time is unknown or Period is set.
	When string
	// Period holds the FHIR dateTimes of a product that was given over a period. An empty bound is open.
	Period struct{ Start, End string }
	// Organisation is the ODS code of the provider.
	Organisation string
}

// AdministrationsFunc extracts the products given from a record. It must be pure and fast, because every node calls it for every
// record.
type AdministrationsFunc func(record.Record) []Administration

// NamesProducts reports whether the codes of a system may be those of SNOMED CT or of its subset dm+d. A missing system
// counts, because a recall lists a person when in doubt.
func NamesProducts(system string) bool {
	const snomedOID = "2.16.840.1.113883.6.96"
	system = strings.ToLower(strings.TrimSpace(system))
	return system == "" || strings.Contains(system, "snomed") || strings.Contains(system, "dmd.nhs.uk") ||
		strings.HasSuffix(system, snomedOID)
}

// ProductCodes returns the SNOMED CT codes of a CodeableConcept, or of a list of them. It also reads a code that was
// stored as a JSON number.
func ProductCodes(concepts gjson.Result) (codes []string) {
	for _, concept := range concepts.Array() {
		for _, coding := range concept.Get("coding").Array() {
			if NamesProducts(coding.Get("system").Str) {
				codes = append(codes, coding.Get("code").String())
			}
		}
	}
	return codes
}

// RecallIndex describes the recall index, whose documents each node derives locally from the records.
type RecallIndex struct {
	Profile   *index.Profile
	Documents map[record.Table]func(record.Record) index.Document
}
