package demographics

import (
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// Index implements matching.Index. Unlike the search API, it finds restricted patients like any others, ignoring their
// postcode. The caller must decide what to disclose about them.
type Index struct{}

// maxMatchLimit caps the limit of a query received from another node.
const maxMatchLimit = 10_000

// probeSearch converts a probe to a fuzzy search that includes history.
func probeSearch(p matching.Probe, limit int) Search {
	day := compactDate(p.Birth)
	s := Search{
		family: normalise(p.Family), gender: genderLetter(p.Gender), birth: dateRange{day, day}, postcode: normalisePostcode(p.Postcode),
		fuzzy: true, history: true, limit: limit,
	}
	if given := normalise(p.Given); given != "" {
		s.given = []string{given}
	}
	return s
}

// Exact implements matching.Index.
func (Index) Exact(p matching.Probe, limit int) *index.Query {
	s := probeSearch(p, limit)
	s.exact = true
	return s.matchQuery()
}

// Fuzzy implements matching.Index.
func (Index) Fuzzy(p matching.Probe, limit int) *index.Query {
	return probeSearch(p, limit).matchQuery()
}

// matchQuery returns the query for a result of probeSearch. If s.exact is set, names may differ only in accents,
// apostrophes, hyphens and spaces.
func (s Search) matchQuery() *index.Query {
	placed := newMatcher(s)
	q := &index.Query{Profile: Profile(), Limit: s.limit, Name: QueryName, Args: s.args(kindMatch)}
	if s.exact {
		q.Sieve = placed.sameNamesSieve()
		placed.findSounding(func(c index.Criterion) { q.Any = append(q.Any, []index.Criterion{c, s.bornIn()}) })
		q.Check = func(d index.Document) (index.Match, bool) {
			same := d.First(fieldOf) != "" && placed.filters(d, new(score)) && placed.sameNames(d) &&
				(s.postcode == "" || documentSecurity(d) != people.Unrestricted || placed.postcodeFit(d) == 1)
			return index.Match{Subject: d.First(fieldOf), Score: 1}, same
		}
		return q
	}
	anywhere := s
	anywhere.postcode = ""
	blind := newMatcher(anywhere)
	byName := index.Query{Any: blind.fuzzyCandidates()}
	q.Any, q.Narrow, q.Sieve = placed.fuzzyCandidates(), blind.fuzzyNarrow(), placed.fuzzySieve()
	q.Check = func(d index.Document) (index.Match, bool) {
		switch {
		case d.First(fieldOf) == "":
			return index.Match{}, false
		case documentSecurity(d) == people.Unrestricted:
			return placed.scored(d)
		case !byName.Matches(d): // a candidate by the postcode alone
			return index.Match{}, false
		}
		return blind.scored(d)
	}
	return q
}

// sameNames reports whether the person has or had the family name and the first given name.
func (m *matcher) sameNames(d index.Document) bool {
	family, given := false, false
	for f, v := range d.All() {
		switch f {
		case fieldFamily, fieldPastFamily:
			family = family || sameFamily(m.family, v)
		case fieldGiven, fieldPastGiven:
			first, _, _ := strings.Cut(v, givenSeparator)
			given = given || sameFamily(m.fuzzyFirst.plain, first) || m.sameFirstWord(first)
		}
	}
	return family && given
}

// sameFirstWord reports whether a recorded given name begins with the same word as the search's. The result of matching
// then does not depend on how the names are divided between fields.
func (m *matcher) sameFirstWord(given string) bool {
	if end := strings.IndexFunc(given, betweenWords); end > 0 {
		given = given[:end]
	}
	return len(m.fuzzyGiven) > 0 && sameFamily(m.fuzzyGiven[0].plain, given)
}

// Compare implements matching.Index.
func (Index) Compare(r record.Reader, patient record.Record, p matching.Probe) (fit matching.Fit, err error) {
	d, err := StoredDocument(r, patient, time.UnixMicro(patient.Time))
	if err != nil {
		return fit, err
	}
	if documentSecurity(d) != people.Unrestricted {
		p.Postcode = ""
	}
	m := newMatcher(probeSearch(p, 1))
	if match, ok := m.scored(d); ok {
		fit = matching.Fit{Score: match.Score, Birth: 1, Gender: fitWhen(m.gender != "")}
		fit.Family, fit.Given, _ = m.bestNames(d)
		fit.Postcode = m.postcodeFit(d)
	}
	return fit, nil
}

// AddIdentity implements matching.Index.
func (Index) AddIdentity(r record.Reader, patient record.Record, to *matching.Identity) error {
	p, err := storedPerson(r, patient, time.UnixMicro(patient.Time))
	if err != nil {
		return err
	}
	to.Births = append(to.Births, fhir.StringField(patient.Body, "birthDate"))
	to.Births = append(to.Births, p.Register.History.BirthDate...)
	d := PersonDocument(p)
	restricted := documentSecurity(d) != people.Unrestricted
	for f, v := range d.All() {
		switch f {
		case fieldFamily, fieldPastFamily:
			to.Families = append(to.Families, v)
		case fieldGiven, fieldPastGiven:
			to.Givens = append(to.Givens, spaced(v))
		case fieldPostcode, fieldPastPostcode:
			if !restricted {
				to.Postcodes = append(to.Postcodes, v)
			}
		}
	}
	return nil
}
