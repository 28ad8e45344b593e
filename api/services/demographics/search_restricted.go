package demographics

import (
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// A search must not confirm a detail that a read would hide. Whether it finds a patient, and with what score, therefore
// never depends on such a detail:
//
//   - A restricted patient is not found by a search that names a place. A phone number or an email address is not
//     compared, so only searches that do not look candidates up by them find the patient.
//   - A very restricted patient is found by the whole current family name with the exact birth date, so that the number
//     can be traced and no duplicate is registered. No other parameter is compared.

// spareMatches is how many matches a query collects beyond MaxResults. Bundle drops the matches that a merged number's
// record contributes for a restricted patient, and those must not turn a result into TOO_MANY_MATCHES.
const spareMatches = 10

// discloses reports whether the search may find a patient of the given confidentiality at all.
func (s Search) discloses(security people.Security) bool {
	switch security {
	case people.Unrestricted:
		return true
	case people.Restricted:
		return !s.hasLocation() && (!s.namesContact() || s.fuzzy || s.namesFamilyAndDay())
	}
	return s.namesFamilyAndDay()
}

// hasLocation reports whether the search names a postcode, a practice or a managing organisation.
func (s Search) hasLocation() bool {
	return s.postcode != "" || s.practice != "" || s.organisation != ""
}

func (s Search) namesContact() bool { return s.phone != "" || s.email != "" }

// namesFamilyAndDay reports whether the search has a whole family name and a single birth date. Such a search considers
// every patient with that name and date, whatever else it names.
func (s Search) namesFamilyAndDay() bool {
	return s.family != "" && !isWildcard(s.family) && s.birth.low == s.birth.high
}

// withoutContact returns the search without its phone number and email address.
func (s Search) withoutContact() Search {
	s.phone, s.email = "", ""
	return s
}

// matchVeryRestricted matches the document of a very restricted patient. The score depends on the search alone: the
// criteria that are not compared count as not fitting, so a score of 1 never vouches for them.
func (s Search) matchVeryRestricted(d index.Document) (index.Match, bool) {
	families, sameFamily := s.families(), false
	for family := range d.Values(fieldFamily) {
		sameFamily = sameFamily || slices.Contains(families, family)
	}
	if !sameFamily || !s.birth.holds(d.First(fieldBirth)) {
		return index.Match{}, false
	}
	var total score
	total.add(weightBirth+weightFamily, 1)
	for _, c := range [...]struct {
		asked  bool
		weight float64
	}{
		{len(s.given) > 0, weightGiven}, {s.gender != "", weightGender}, {s.death.given(), weightDeath},
		{s.phone != "", weightContact}, {s.email != "", weightContact}, {s.postcode != "", weightPostcode},
		{s.practice != "", weightPractice}, {s.organisation != "", weightPractice},
	} {
		if c.asked {
			total.add(c.weight, 0)
		}
	}
	return index.Match{Subject: d.First(fieldOf), Score: total.value(0)}, true
}

// recheck returns a hit as the surviving record's confidentiality allows it. The hit may come from the record of a merged
// number, which has its own details and may be unrestricted. Where those details could have decided the match, the
// surviving record has to match by itself.
func (s Search) recheck(h Hit, security people.Security) (Hit, bool) {
	switch {
	case !s.discloses(security):
		return h, false
	case security == people.Unrestricted, security == people.Restricted && !s.namesContact():
		return h, true
	}
	match, found := s.Check(currentDocument(h.Record))
	return Hit{Match: match, Record: h.Record}, found
}

// currentDocument returns the search document of a stored Patient, without the history in its register.
func currentDocument(patient record.Record) index.Document {
	var d documentBuilder
	d.add(fieldOf, string(patient.Key.Subject))
	gjson.ParseBytes(patient.Body).ForEach(func(member, value gjson.Result) bool {
		d.member(member.Str, value)
		return true
	})
	return d.document
}
