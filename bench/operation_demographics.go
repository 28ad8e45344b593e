package bench

import (
	"context"
	"math/rand/v2"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/people"
)

// drawCreate registers a new patient with the birth date of a loaded one, so that the server's search for an existing
// record has the usual number of candidates. That search may correctly find a namesake.
func (m *loadClient) drawCreate(context.Context) (operation, error) {
	_, loaded, err := m.randomPatient()
	p := m.load.people.generator.Person(m.load.nextLoaded())
	req := call.Create(p.Family, p.Given[0], p.Gender, loaded.BirthDate, p.Postcode)
	return m.checkedRequest(req, func(resp patientResponse) bool {
		code := call.Response{Body: resp.body}.Code()
		return code == "SINGLE_MATCH" || code == "MULTIPLE_MATCHES" ||
			gjson.GetBytes(resp.body, "name.0.family").Str == p.Family
	}, nil), err
}

// drawUnseenTrace makes a fuzzy search with one letter of the family name replaced. No spelling is used twice in a run,
// so a cache of names cannot help the server.
func (m *loadClient) drawUnseenTrace(ctx context.Context) (operation, error) {
	return Workload{trace: func(p people.Person, rng *rand.Rand) (url.Values, bool) {
		if len(p.Family) <= fuzzyLetters || !isASCII(p.Family) {
			return nil, false
		}
		name := []byte(strings.ToLower(p.Family))
		at, letter := rng.IntN(len(name)), byte('a'+rng.IntN(26))
		if !isLetter(name[at]) || name[at] == letter {
			return nil, false
		}
		name[at] = letter
		_, used := m.load.spellings.LoadOrStore(string(name), true)
		return fuzzy(string(name), p.Given[0], p.BirthDate), !used
	}}.draw(m, ctx)
}

// traceAnyAge is an expensive search: a mistyped name, with a range of birth dates that excludes no patient.
func traceAnyAge(p people.Person, rng *rand.Rand) (url.Values, bool) {
	query, ok := traceTypo(p, rng)
	query["birthdate"] = []string{"ge" + min(p.BirthDate, "1900-01-01"), "le" + max(p.BirthDate, "2025-12-31")}
	return query, ok
}
