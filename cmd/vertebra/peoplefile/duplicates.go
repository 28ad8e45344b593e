package peoplefile

import (
	"fmt"
	"hash/fnv"

	"vertebra/api/fhir"
	"vertebra/index"
)

// firstRows records the first row of each NHS number in a table, in order to detect a second patient under the same
// number. The key is the number without its check digit. Entries hold hashes, so that a row costs about 40 bytes.
type firstRows map[uint32]fingerprint

// fingerprint identifies the patient of a row. A hash is 0 if the cell is empty.
type fingerprint struct {
	line, given, family, birth uint32
}

// check records the row in the given line, or returns an error if an earlier row has the same NHS number and may
// describe another patient. A later row may change anything except the first name and the date of birth: twins differ
// only in the former, and a parent and child with one name only in the latter.
func (seen firstRows) check(p *patient, line int64) error {
	number := stemOf(fhir.Number(p.ID))
	row := fingerprint{line: uint32(line), family: hashOf(p.Name[0].Family), birth: hashOf(p.BirthDate)}
	if given := p.Name[0].Given; len(given) > 0 {
		row.given = hashOf(given[0])
	}
	first, found := seen[number]
	if !found {
		seen[number] = row
		return nil
	}
	differ := func(a, b uint32) bool { return a != 0 && b != 0 && a != b }
	incomplete := first.given == 0 || row.given == 0 || first.birth == 0 || row.birth == 0
	var field string
	switch {
	case differ(first.given, row.given):
		field = "first name"
	case differ(first.birth, row.birth):
		field = "date of birth"
	case incomplete && differ(first.family, row.family):
		field = "surname"
	default:
		if first.given == 0 && row.given != 0 || first.birth == 0 && row.birth != 0 {
			seen[number] = row // compare later rows with the more complete one
		}
		return nil
	}
	return fmt.Errorf("line %d has the same NHS number with a different %s: check which patient the number belongs to", first.line, field)
}

// hashOf returns a hash of text that ignores case and accents. It returns 0 only for empty text.
func hashOf(text string) uint32 {
	if text == "" {
		return 0
	}
	h := fnv.New32a()
	h.Write([]byte(index.Fold(text)))
	return max(h.Sum32(), 1)
}
