package demographics

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
)

// A file may have several lines for one patient. What its source says about a field is the value in the last of them.
// Each earlier line would look like a change whenever the file is loaded, so the loader takes out of it whatever a
// later line states again.

// NumberOfLine returns the NHS number of a line without parsing all of it, and reports whether the line is a Patient
// that has one.
func NumberOfLine(line []byte) (fhir.Number, bool) {
	patient, resourceType := line, gjson.GetBytes(line, "resourceType")
	if !resourceType.Exists() {
		patient = []byte(gjson.GetBytes(line, "resource").Raw)
		resourceType = gjson.GetBytes(patient, "resourceType")
	}
	if resourceType.Str != "Patient" {
		return "", false
	}
	if n, valid := fhir.ReadNumber(gjson.GetBytes(patient, "id").Str); valid {
		return n, true
	}
	for _, identifier := range gjson.GetBytes(patient, "identifier").Array() {
		if isNHSNumberSystem(identifier.Get("system").Str) && identifier.Get("use").Str != "old" {
			return fhir.ReadNumber(identifier.Get("value").Str)
		}
	}
	return "", false
}

// LineOutline is what the loader must remember of a line in order to shorten the earlier lines for its patient.
type LineOutline struct {
	hash    uint64
	details matching.Details
	fields  fieldSet
	// security is the confidentiality that the line states, or 0.
	security    people.Security
	statesDeath bool
}

// OutlineOf returns the outline of a line. It reports false if the line is invalid or an earlier version of its
// patient.
func OutlineOf(line []byte, now time.Time) (LineOutline, bool) {
	s, err := ParseSeedAt(line, now)
	if err != nil || s.earlier {
		return LineOutline{}, false
	}
	return s.outline(line), true
}

func (s Seed) outline(line []byte) LineOutline {
	body := s.body(1)
	return LineOutline{
		hash: xxhash.Sum64(line), details: detailsIn(people.FieldsOf(body)), fields: s.fields,
		security: s.security, statesDeath: s.alive || people.DeathOf(body).Dead,
	}
}

// WithoutRestated returns a line that no longer states what the later lines for its patient do. It still creates a new
// patient with all of its details. outlines are those of the file's last lines with its NHS number, in order, and may
// include its own.
func WithoutRestated(line []byte, outlines []LineOutline, now time.Time) []byte {
	s, err := ParseSeedAt(line, now)
	if err != nil || s.earlier || s.announce {
		return line
	}
	own := s.outline(line)
	later := own.laterAmong(outlines)
	if len(later) == 0 {
		return line
	}
	v, err := parseSeedJSON(line)
	if err != nil {
		return line
	}
	if v.Get("resource") == nil {
		v = fhir.Object("resource", v)
	}
	if absent(v.Get("pds")) {
		v.Set("pds", fhir.NewObject())
	}
	patient, pds := v.Get("resource"), v.Get("pds")
	for _, l := range later {
		// A new patient must not be unrestricted until the later line arrives, so the level is replaced and not
		// removed.
		if own.security != 0 && l.security != 0 {
			patient.Get("meta").Set("security", securityLabel(l.security))
		}
		if l.statesDeath {
			copyPart(patient, fhir.NewObject(), partDeath)
		}
	}
	if fields := own.fieldsLeftBy(later); fields != 0 {
		pds.Set("fields", fields.list())
		pds.Delete("history")
		pds.Delete("hidden")
	}
	return v.JSON()
}

// laterAmong returns the outlines that follow the line's own, and describe the same person. The others will be
// rejected.
func (own LineOutline) laterAmong(outlines []LineOutline) (later []LineOutline) {
	var known matching.Identity
	known.Add(own.details)
	for _, l := range outlines {
		switch {
		case l.hash == own.hash:
			later = nil
		case matching.IsOwner(l.details, own.details, known):
			later = append(later, l)
		}
	}
	return later
}

// fieldsLeftBy returns the fields that the line must still state, or 0 for the whole Patient.
func (own LineOutline) fieldsLeftBy(later []LineOutline) fieldSet {
	// A name or a birth date stays if it is the final one, because a later line may not prove its owner without it.
	var restated, final fieldSet
	for _, l := range later {
		stated := l.statedFields()
		if l.details.Birth == "" {
			stated &^= setOf(FieldBirthDate)
		}
		restated |= stated
		final = final&^stated | stated&own.sameIdentifiers(l)
	}
	isWhole := func(l LineOutline) bool { return l.fields == 0 }
	if own.fields == 0 && !slices.ContainsFunc(later, isWhole) { // no list of fields says "all but these"
		return 0
	}
	return statusFields | own.statedFields()&(^restated|final)
}

// statedFields returns the fields that the line states, which are all of them for a whole Patient.
func (own LineOutline) statedFields() fieldSet { return cmp.Or(own.fields, setOf(allFields[:]...)) }

// sameIdentifiers returns those of the surname, the first name and the birth date that two lines share.
func (own LineOutline) sameIdentifiers(other LineOutline) (same fieldSet) {
	a, b := own.details.Names[0], other.details.Names[0]
	if a.Family == b.Family {
		same |= setOf(FieldSurname)
	}
	if a.Given == b.Given && a.Further == b.Further {
		same |= setOf(FieldFirstName, FieldMiddleNames)
	}
	if own.details.Birth == other.details.Birth {
		same |= setOf(FieldBirthDate)
	}
	return same
}

// list returns the value of pds.fields.
func (set fieldSet) list() *fhir.Value {
	list := fhir.NewArray()
	for _, f := range allFields {
		if set.has(f) {
			list.Items = append(list.Items, fhir.NewString(string(f)))
		}
	}
	return list
}
