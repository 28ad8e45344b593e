package events

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// NeedsAreas reports whether the criteria match only where an operator has loaded areas. The rule by country does not:
// without areas it goes by the first letters of the postcode.
func (c Criteria) NeedsAreas() bool {
	return c.Rule == ByAuthority || c.Rule == ByPostcodeCCG || c.Rule == ByPracticeCCG
}

// WarnIfAreaUnknown adds a warning to the response to the request if no stored postcode or practice lies in the area
// that it subscribes to, because the subscription then receives nothing. The reader is a view of AreasSubject.
func (q *Request) WarnIfAreaUnknown(r record.Reader) error {
	c := q.Criteria
	byPractice, quoted := c.Rule == ByPracticeCCG, []byte(`"`+c.Organisation+`"`)
	for rec, err := range r.Scan(AreasSubject, record.Areas) {
		if err != nil {
			return err
		}
		if strings.HasPrefix(rec.Key.Rest, practicePrefix) != byPractice || !bytes.Contains(rec.Body, quoted) {
			continue
		}
		if slices.ContainsFunc(areasOfRecord(rec), func(a Area) bool { return a.codeFor(c.Rule) == c.Organisation }) {
			return nil
		}
	}
	kind := "postcode"
	if byPractice {
		kind = "practice"
	}
	q.warning = &fhir.Issue{Status: 201, Severity: "warning", Type: "informational",
		Diagnostics: "No " + kind + " is known to lie in " + c.Organisation + ". The subscription receives no events" +
			" until an operator loads the areas (vertebra events area)"}
	return nil
}

// codeFor returns the code that a subscription with the rule must name to match the area.
func (a Area) codeFor(rule Rule) string {
	if rule == ByPracticeCCG {
		return a.CCG
	}
	return a.by(rule)
}

// areasOfRecord returns the areas that a record of the table names, or none if the record cannot be decoded.
func areasOfRecord(rec record.Record) []Area {
	if strings.HasPrefix(rec.Key.Rest, sectorPrefix) {
		if units, err := decodeSector(rec.Body); err == nil {
			return units.areas
		}
		return nil
	}
	var area Area
	if json.Unmarshal(rec.Body, &area) != nil {
		return nil
	}
	return []Area{area}
}
