package demographics

import (
	"context"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/cluster/versions"
	"vertebra/index"
)

// nearScore is the score of a near match, unless another candidate has a lower one.
const nearScore = 0.5

// Near implements matching.Index. It scans the postings of the postcode and birth date, and reads only the documents
// whose date nearly agrees.
func (Index) Near(person matching.Resident) *index.Query {
	// Another node receives these values truncated, and must find the same.
	family := strings.TrimSpace(normalise(person.Name.Family))
	given := strings.TrimSpace(normalise(person.Name.Given + " " + person.Name.Further))
	gender, postcode := normalise(person.Gender), normalisePostcode(person.Postcodes[0])
	args := index.Document{}.With(argKind, kindNear).With(argFamily, family).With(argGiven, given).
		With(argGender, gender).With(argBirthLow, person.Birth).With(argPostcode, postcode)
	person = nearPerson(args)

	year, month, day := person.Birth[:4], person.Birth[5:7], person.Birth[8:]
	born := index.Criterion{Fields: []index.Field{fieldBirth}, Op: index.Wildcard, Values: []string{
		"????" + month + day, year + "??" + day, year + month + "??", year + day + month,
	}}
	return &index.Query{
		Profile: Profile(), Any: [][]index.Criterion{{equals(fieldPostcode, postcode), born}},
		Limit: matching.MaxResidents, MaxPostings: matching.MaxResidents, Name: QueryName, Args: args,
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(fieldOf), Score: 1}, mayBeNear(person, d)
		},
	}
}

// nearPerson returns the person in the arguments of a query of kindNear.
func nearPerson(args index.Document) matching.Resident {
	return matching.Resident{
		Name:   matching.Name{Family: args.First(argFamily), Given: args.First(argGiven)},
		Gender: args.First(argGender), Birth: args.First(argBirthLow), Postcodes: []string{args.First(argPostcode)},
	}
}

// mayBeNear reports whether the patient of a document at the person's postcode can be a near match. A document has no
// birth order, and does not say which name is the usual one, or whether that lacks a part.
func mayBeNear(person matching.Resident, d index.Document) bool {
	birth := d.First(fieldBirth)
	if len(birth) != len("YYYYMMDD") || d.First(fieldOf) == "" {
		return false
	}
	other := matching.Resident{
		Birth: birth[:4] + "-" + birth[4:6] + "-" + birth[6:], Postcodes: person.Postcodes,
		Gender: d.First(fieldGender), Restricted: documentSecurity(d) != people.Unrestricted,
	}
	if other.Gender == genderLetter(person.Gender) { // a document has only the first letter
		other.Gender = person.Gender
	}
	families, givens := slices.Collect(d.Values(fieldFamily)), slices.Collect(d.Values(fieldGiven))
	if other.Birth == person.Birth { // only then may a name be missing
		families, givens = slices.Insert(families, 0, ""), append(givens, "")
	}
	for _, family := range families {
		for _, given := range givens {
			other.Name = matching.NewName(family, strings.Split(given, givenSeparator))
			if matching.IsNearMatch(person, other) {
				return true
			}
		}
	}
	return false
}

// Residents implements matching.Index.
func (Index) Residents(postcode string) *index.Query {
	postcode = normalisePostcode(postcode)
	return &index.Query{
		Profile: Profile(), Any: [][]index.Criterion{{equals(fieldPostcode, postcode)}}, Limit: matching.MaxResidents,
		Name: QueryName, Args: index.Document{}.With(argKind, kindResidents).With(argPostcode, postcode),
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(fieldOf), Score: 1}, true
		},
	}
}

// appendNearMatches appends the near matches of a request to its other candidates, up to its count.
func (s *server) appendNearMatches(ctx context.Context, c service.Call, m matchRequest, hits []Hit) ([]Hit, error) {
	if len(hits) >= m.count || !s.env.Supports(versions.Release11) {
		return hits, nil
	}
	var known []fhir.Number
	score := nearScore
	for _, h := range hits {
		known, score = append(known, fhir.Number(h.Match.Subject)), min(score, h.Match.Score)
	}
	search := matching.NearSearch{Index: Index{}, Search: c.Search, Now: s.env.Now()}
	near, err := search.Find(ctx, m.details.Resident(), known, m.count-len(hits))
	for _, patient := range near {
		hits = append(hits, Hit{Match: index.Match{Subject: string(patient.Key.Subject), Score: score}, Record: patient})
	}
	return hits, err
}
