package demographics

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/index"
)

// maxDuplicates limits the duplicate search. Two patients would determine the response, but each number in a chain of
// merges counts as a match until it is resolved.
const maxDuplicates = 20

// DuplicateQuery returns the query for patients who resemble the new one: they have the same gender, birth date, postcode
// and family name, and a similar first given name. For a birth, a similar family name and any given name are enough. If
// potential matches are ignored, it finds only exact repeats.
//
// Like any search it compares placeholders as they are written, so that a repeat is found. ConfirmDuplicate decides.
func (n NewPatient) DuplicateQuery() index.Query {
	s := Search{family: n.family, birth: dateRange{n.birth, n.birth}}
	any := s.exactCandidates()
	if sounds := index.PhoneticCodes(n.family); len(sounds) > 0 { // ignores apostrophes and hyphens
		any = append(any, []index.Criterion{equals(fieldFamilySound, sounds...), s.bornIn()})
	}
	if n.newborn {
		s.fuzzy = true
		any = newMatcher(s).fuzzyCandidates()
	}
	// The identity is all that another node needs to rebuild the query.
	args := index.Document{}.With(argKind, kindDuplicates).With(argFamily, n.family).With(argGiven, n.given).
		With(argGender, n.gender).With(argBirthLow, n.birth).With(argPostcode, n.postcode).
		With(argNewborn, onOff(n.newborn)).With(argIgnorePotential, onOff(n.ignorePotential))
	return index.Query{
		Profile: Profile(), Any: any, Sieve: n.duplicateSieve(), Check: n.duplicateCheck(),
		Limit: maxDuplicates, Name: QueryName, Args: args,
	}
}

func (n NewPatient) duplicateCheck() func(index.Document) (index.Match, bool) {
	asked := newFuzzyName(n.family)
	called := newMatcher(Search{given: []string{n.given}, fuzzy: true})
	return func(d index.Document) (index.Match, bool) {
		if d.First(fieldBirth) != n.birth || !hasValue(d, fieldGender, n.gender) || !n.matchesPostcodeAndGiven(d, called) {
			return index.Match{}, false
		}
		fit := 0.0
		for family := range d.Values(fieldFamily) {
			fit = max(fit, n.potentialFit(d, family, &asked))
		}
		return index.Match{Subject: d.First(fieldOf), Score: fit}, fit > 0
	}
}

// potentialFit returns 1 for the same family name, and less for a newborn's similar one.
func (n NewPatient) potentialFit(d index.Document, family string, asked *fuzzyName) float64 {
	switch {
	case n.ignorePotential:
		return fitWhen(sameFamily(family, n.family) && n.repeatsGivenNames(d))
	case sameFamily(family, n.family):
		return 1
	case n.newborn:
		return min(asked.fits(family, index.Fold(family)), fitFolded)
	}
	return 0
}

// repeatsGivenNames reports whether the document has exactly the new patient's given names. Unidentified patients and
// newborns without a given name repeat no one.
func (n NewPatient) repeatsGivenNames(d index.Document) bool {
	sent := spaced(n.given)
	switch {
	case matching.IsPlaceholderName(n.family + " " + sent), n.hasPhoneticName():
		return false
	case sent == "":
		return !n.newborn && d.First(fieldGiven) == ""
	}
	for given := range d.Values(fieldGiven) {
		if sameFamily(spaced(clip(given)), sent) { // truncated, as on a remote node
			return true
		}
	}
	return false
}

// hasPhoneticName reports whether the new patient has the temporary name of an unidentified one.
func (n NewPatient) hasPhoneticName() bool {
	if len(n.birth) != len("YYYYMMDD") {
		return false
	}
	birth := n.birth[:4] + "-" + n.birth[4:6] + "-" + n.birth[6:]
	name := matching.Name{Family: n.family, Given: spaced(n.given)}
	d := matching.Details{Names: []matching.Name{name}, Birth: birth, Postcode: n.postcode}
	return d.HasPhoneticName()
}

// spaced returns a document's given names, separated by spaces.
func spaced(given string) string { return strings.ReplaceAll(given, givenSeparator, " ") }

// matchesPostcodeAndGiven reports whether a document's postcode and given names are compatible with the new patient's.
//
// A restricted patient's postcode is not compared, because a client could discover it by trial and error. Such a
// patient matches at any address unless the given names differ. Ignoring those too would prevent every namesake with
// the same birth date from being created. A newborn may have no given name yet, and so always matches.
//
// A very restricted patient's name is also hidden, so the first given name must match exactly. Accepting an initial
// would let a client guess it letter by letter.
func (n NewPatient) matchesPostcodeAndGiven(d index.Document, called *matcher) bool {
	if d.First(fieldSecurity) == "" {
		return hasValue(d, fieldPostcode, n.postcode) && (n.newborn || n.matchesGivenNames(d, called))
	}
	if n.newborn || n.given == "" || d.First(fieldGiven) == "" {
		return true
	}
	first, _, _ := strings.Cut(n.given, givenSeparator)
	for given := range d.Values(fieldGiven) {
		if documentSecurity(d) == people.VeryRestricted {
			if have, _, _ := strings.Cut(clip(given), givenSeparator); have == first {
				return true
			}
		} else if fit, _ := called.givenFit(given); fit > 0 {
			return true
		}
	}
	return false
}

// ConfirmDuplicate reports whether a result of DuplicateQuery prevents the creation, judging by the surviving record.
// mother is the number of that patient's mother, if it is known, and must equal the newborn's if she is the same person.
func (n NewPatient) ConfirmDuplicate(h Hit, mother fhir.Number) (bool, error) {
	standing, err := people.AccessStatusOf(h.Record)
	if err != nil || standing.Status.State == people.Invalidated {
		return false, err
	}
	d := PersonDocument(Person{Number: fhir.Number(h.Match.Subject), Body: h.Record.Body})
	_, resembles := n.duplicateCheck()(d)
	restricted := standing.Security != people.Unrestricted
	if restricted && !resembles {
		// The hit is an unrestricted record that was merged into this one. Its postcode must not be confirmed.
		return false, nil
	}

	// What a read hides is compared only in an override, which is audited, so that everyone can be registered.
	var person matching.Identity
	if !restricted || n.ignorePotential {
		person.Mother = mother
	}
	if standing.Security != people.VeryRestricted || n.ignorePotential {
		person.BirthOrder = people.FieldsOf(h.Record.Body).BirthOrder()
		// Parents change a newborn's names, and the hit may be for the name of a merged record.
		if !n.newborn && !n.ignorePotential && resembles {
			for given := range d.Values(fieldGiven) {
				person.Givens = append(person.Givens, spaced(given))
			}
		}
	}
	sent := matching.Details{Names: []matching.Name{{Given: spaced(n.given)}}, BirthOrder: n.birthOrder, Mother: n.mother}
	return !matching.Compare(sent, person).IsAnotherPerson(), nil
}

// hasValue reports whether field f has the value. An empty value matches an absent field.
func hasValue(d index.Document, f index.Field, value string) bool {
	if value == "" {
		return d.First(f) == ""
	}
	for v := range d.Values(f) {
		if v == value {
			return true
		}
	}
	return false
}

// Duplicates returns SINGLE_MATCH or MULTIPLE_MATCHES if the search found other patients, and otherwise nil. It ignores
// the claim's own number, which an earlier attempt of this request created.
func Duplicates(hits []index.Match, claim Claim) error {
	others := map[string]bool{}
	for _, h := range hits {
		if h.Subject != string(claim.Number) {
			others[h.Subject] = true
		}
	}
	switch len(others) {
	case 0:
		return nil
	case 1:
		for number := range others {
			return singleMatch(number)
		}
	}
	return issues.NewIssue(issues.CodeMultipleMatches, "Unable to create new patient. Multiple matches found for supplied demographic data.")
}

func singleMatch(number string) error {
	return issues.NewIssue(issues.CodeSingleMatch, "Unable to create new patient. NHS number "+number+" found for supplied demographic data.")
}

// sameFamily reports whether two family names differ at most in accents, apostrophes, hyphens and spaces.
func sameFamily(a, b string) bool {
	if index.NormalisePunctuation(a) == index.NormalisePunctuation(b) {
		return true
	}
	folded := withoutSpaces(index.Fold(a))
	return folded != "" && folded == withoutSpaces(index.Fold(b))
}

// matchesGivenNames reports whether the new patient's given names are compatible with a document's: equal, shortened, an
// initial, or similar in sound or spelling. Missing names are compatible.
func (n NewPatient) matchesGivenNames(d index.Document, called *matcher) bool {
	if n.given == "" || d.First(fieldGiven) == "" {
		return true
	}
	for given := range d.Values(fieldGiven) {
		if fit, _ := called.givenFit(given); fit > 0 || isShortFor(n.given, given) {
			return true
		}
	}
	return false
}

// isShortFor reports whether one first name is a prefix of the other, as Zeb is of Zebedee.
func isShortFor(a, b string) bool {
	const shortest = 3
	a, _, _ = strings.Cut(a, givenSeparator)
	b, _, _ = strings.Cut(b, givenSeparator)
	a, b = index.Fold(a), index.Fold(b)
	return min(len(a), len(b)) >= shortest && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}
