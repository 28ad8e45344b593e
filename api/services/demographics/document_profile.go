package demographics

import (
	"sync"

	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a patient's search document. The numbers are stored, and must never change or be reused. Values are
// normalised by [normalise] unless noted.
const (
	// fieldOf is the NHS number that a match returns. For a superseded record it is the number that replaced it.
	fieldOf index.Field = 1
	// fieldBirth is the birth date as YYYYMMDD. A partial date is shorter, and so sorts before its first day. Former
	// birth dates are not indexed.
	fieldBirth index.Field = 2
	// fieldFamily holds usual, nickname and temp names. fieldPastFamily holds old, maiden and historical names.
	fieldFamily     index.Field = 3
	fieldPastFamily index.Field = 4
	// fieldGiven has one value per name: its given names, joined by givenSeparator.
	fieldGiven     index.Field = 5
	fieldPastGiven index.Field = 6
	// fieldGender is one letter.
	fieldGender     index.Field = 7
	fieldPastGender index.Field = 8
	// fieldDeath is the date of death, as fieldBirth.
	fieldDeath index.Field = 9
	// fieldPostcode holds the postcodes of all current addresses, without spaces.
	fieldPostcode     index.Field = 10
	fieldPastPostcode index.Field = 11
	// fieldPhone holds each phone number both as written and as [normalisePhone] normalises it.
	fieldPhone     index.Field = 12
	fieldPastPhone index.Field = 13
	fieldEmail     index.Field = 14
	fieldPastEmail index.Field = 15
	// fieldPractice is the GP practice's ODS code.
	fieldPractice index.Field = 16
	// fieldSecurity is r or v, or absent for an unrestricted patient.
	fieldSecurity index.Field = 17
	// fieldFamilySound and fieldGivenSound hold the phonetic codes of family names and first given names. They include
	// past names, because a fuzzy search always does.
	fieldFamilySound index.Field = 18
	fieldGivenSound  index.Field = 19
	// fieldPharmacy is the nominated pharmacy's ODS code.
	fieldPharmacy index.Field = 20
	// fieldOrganisation is the managing organisation's ODS code; de-registered people have one.
	fieldOrganisation index.Field = 21
	// fieldFamilyWord and fieldGivenWord hold current and past names, folded and without spaces, where that differs
	// from the original.
	fieldFamilyWord index.Field = 22
	fieldGivenWord  index.Field = 23
	// fieldMoreGivenSound holds the phonetic codes of further given names.
	fieldMoreGivenSound index.Field = 24
	// fieldRareGender holds current and past genders other than male and female.
	fieldRareGender index.Field = 25
)

// givenSeparator joins given names. No normalised name contains it.
const givenSeparator = "\x1f"

// familyPrefixLength is the length of the family name prefix in postings. A search may not have a wildcard within it.
const familyPrefixLength = 2

// compositeBirth is the number of the covering composite of birth dates.
const compositeBirth = 11

// sinceNarrowed is the cluster version that introduced the terms used in search_narrow.go. Shards store this number and
// the next when they are reindexed, so both stay as they are, although no release has either.
const sinceNarrowed = 8

// sinceDialled is the cluster version that introduced normalised phone numbers.
const sinceDialled = 19

// Profile returns the search indexes of patients. The result is shared and must not be modified.
//
// A posting costs about 2.7 µs of load time and 20-40 bytes of disk per patient, so each one notes the search that it
// serves. Every search has a birth date, and the composites of names include it: of 90 million people, 2,500 share a
// birth date, and a handful also share a name.
//
// The composites used for ranges of birth dates are covering, which takes 8-19% more disk and at least halves the cost
// of those searches. Covering the phonetic composite would take another 12% for no gain.
func Profile() *index.Profile { return profile() }

var profile = sync.OnceValue(func() *index.Profile {
	return &index.Profile{
		Number:          1,
		Name:            "people",
		DocumentVersion: sinceDialled,
		Sketch:          sketchOf,
		AppendExcerpt:   appendNames,
		SketchField:     compositeBirth,
		Composites: []index.Composite{
			// A name without a wildcard, over a range of birth dates.
			covering(1, whole(fieldFamily), whole(fieldBirth)),
			// The same with _history.
			covering(2, whole(fieldPastFamily), whole(fieldBirth)),
			// A name with one birth date, wildcards and mistyped names. The full name follows the date, so that a pattern
			// such as Sm*t* is tested on the key without reading a document. The node's directory lists both of these.
			covering(record.FieldNameAndBirth,
				index.Part{Field: fieldFamily, PrefixLen: familyPrefixLength}, whole(fieldBirth), whole(fieldFamily)),
			covering(record.FieldPastNameAndBirth,
				index.Part{Field: fieldPastFamily, PrefixLen: familyPrefixLength}, whole(fieldBirth), whole(fieldPastFamily)),
			// Fuzzy without a given name: homophones, diacritics.
			named(5, whole(fieldFamilySound), whole(fieldBirth)),
			// Fuzzy searches that lack a family or given name, and date ranges with a postcode, which about 40 people
			// share.
			few(named(record.FieldPostcodeAndBirth, whole(fieldPostcode), whole(fieldBirth))),
			// The most selective criteria for a date range.
			few(named(7, whole(fieldPhone))),
			few(named(8, whole(fieldEmail))),
			// The patients of a practice or pharmacy.
			few(named(9, whole(fieldPractice), whole(fieldBirth))),
			named(10, whole(fieldPharmacy)),
			// Fuzzy searches with a given name sift all patients with the birth date, because the family name may be
			// mistyped.
			{Number: compositeBirth, Parts: []index.Part{whole(fieldBirth)}, Covers: true, Since: 5},
			// 12 is people.FieldUnusual.
		},
		// Terms serve what postings cannot, such as a mistyped family name with a similar-sounding given name over a
		// date range. A term costs forty times as much as a posting, so there are few.
		Terms: []index.TermSpec{
			{Field: fieldGivenSound, Kind: index.TermExact},
			{Field: fieldFamilySound, Kind: index.TermExact},
			{Field: fieldBirth, Kind: index.TermDate},
			// These narrow a search that has very many candidates; see search_narrow.go.
			narrowing(fieldFamily, fieldFamily, index.TermWords),
			narrowing(fieldPastFamily, fieldFamily, index.TermWords),
			narrowing(fieldFamilyWord, fieldFamily, index.TermWords),
			narrowing(fieldGiven, fieldGiven, index.TermWords),
			narrowing(fieldPastGiven, fieldGiven, index.TermWords),
			narrowing(fieldGivenWord, fieldGiven, index.TermWords),
			narrowing(fieldMoreGivenSound, fieldGivenSound, index.TermExact),
			district(fieldPostcode),
			district(fieldPastPostcode),
			narrowing(fieldOrganisation, fieldOrganisation, index.TermExact),
			narrowing(fieldDeath, fieldDeath, index.TermDate),
			narrowing(fieldRareGender, fieldRareGender, index.TermExact),
		},
	}
})

// narrowing returns a term that indexes field f under the field as.
func narrowing(f, as index.Field, kind index.TermKind) index.TermSpec {
	return index.TermSpec{Field: f, Kind: kind, As: as, Since: sinceNarrowed}
}

// district returns a term for the start of a postcode. That is selective enough together with a name, and has 3,000
// distinct values instead of 1,700,000.
func district(f index.Field) index.TermSpec {
	t := narrowing(f, fieldPostcode, index.TermExact)
	t.PrefixLen = 4
	return t
}

func named(number uint16, parts ...index.Part) index.Composite {
	return index.Composite{Number: number, Parts: parts}
}

func few(c index.Composite) index.Composite {
	c.Selective = true
	return c
}

func covering(number uint16, parts ...index.Part) index.Composite {
	return index.Composite{Number: number, Parts: parts, Covers: true}
}

func whole(f index.Field) index.Part { return index.Part{Field: f} }
