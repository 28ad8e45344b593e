package service

import (
	"strings"

	"vertebra/index"
	"vertebra/storage/record"
)

// Given is one thing that a record says was given to its person: what a recall looks for. It does not alias the record.
type Given struct {
	// Codes are those of the product, the most exact first.
	Codes []string
	// Lot is as it was written; empty where the record has none.
	Lot string
	// When is a FHIR dateTime, whose first ten characters are the day.
	When string
	// Organisation is the ODS code of the giver.
	Organisation string
}

// Giving returns what a record says was given. It is pure, and quick: every node calls it for every record.
type Giving func(record.Record) []Given

// NamesProducts reports whether a code system is SNOMED CT, or dm+d, which is a part of it.
func NamesProducts(system string) bool {
	return strings.Contains(system, "snomed.info/sct") || strings.Contains(system, "dmd.nhs.uk")
}

// Recalled says how records are found whose documents each node makes by itself.
type Recalled struct {
	Profile   *index.Profile
	Documents map[record.Table]func(record.Record) index.Document
}
