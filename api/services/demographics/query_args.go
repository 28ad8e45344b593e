package demographics

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/index"
)

// QueryName identifies this service's queries between nodes. It includes the version of their encoding.
const QueryName = "demographics/1"

// MaxQueryArgs limits the encoded arguments of a query, in bytes. Any valid search fits, because its 16 strings are
// truncated to maxValueBytes.
const MaxQueryArgs = 4 << 10

// ErrBadQuery means that the arguments do not encode a query known to this release.
var ErrBadQuery = errors.New("demographics: bad query arguments")

// A query's arguments are encoded as an index.Document with these fields in order, omitting empty ones. JSON escaping
// could exceed MaxQueryArgs. Changing the numbers requires a new QueryName.
const (
	argKind index.Field = iota + 1
	argFamily
	argGiven // repeated; the duplicate search joins them into one
	argGender
	argBirthLow
	argBirthHigh
	argDeathLow
	argDeathHigh
	argPostcode
	argPractice
	argOrganisation
	argPhone
	argEmail
	argFuzzy
	argExact
	argHistory
	argNewborn
	argIgnorePotential
	argLimit
)

// The values of argKind, and the value of an enabled flag.
const (
	kindSearch     = "search"
	kindMatch      = "match"
	kindDuplicates = "duplicates"
	// A node knows these two from versions.Release11.
	kindNear      = "near"
	kindResidents = "residents"
	argOn         = "1"
)

// DecodeQuery is the index.QueryMaker for QueryName. It returns ErrBadQuery for invalid arguments.
func DecodeQuery(args []byte) (*index.Query, error) {
	d := index.Document(slices.Clone(args)) // the query must not alias args
	lacksBirth := d.First(argBirthLow)+d.First(argBirthHigh) == "" && d.First(argKind) != kindResidents
	if len(args) > MaxQueryArgs || lacksBirth {
		return nil, ErrBadQuery
	}
	for _, text := range d.All() {
		if len(text) > maxValueBytes { // comparing names takes quadratic time
			return nil, ErrBadQuery
		}
	}
	var q index.Query
	switch d.First(argKind) {
	case kindSearch:
		q = searchFrom(d).query() // an older release sends the search's own limit
	case kindMatch:
		s := searchFrom(d)
		limit, _ := strconv.Atoi(d.First(argLimit))
		s.limit, s.fuzzy = min(limit, maxMatchLimit), true
		q = *s.matchQuery()
	case kindDuplicates:
		q = NewPatient{
			family: d.First(argFamily), given: d.First(argGiven), gender: d.First(argGender),
			birth: d.First(argBirthLow), postcode: d.First(argPostcode),
			newborn: d.First(argNewborn) == argOn, ignorePotential: d.First(argIgnorePotential) == argOn,
		}.DuplicateQuery()
	case kindNear:
		if _, full := fhir.ParseDay(d.First(argBirthLow)); !full {
			return nil, ErrBadQuery
		}
		q = *Index{}.Near(nearPerson(d))
	case kindResidents:
		q = *Index{}.Residents(d.First(argPostcode))
	default:
		return nil, ErrBadQuery
	}
	// Re-encoding detects unknown, repeated, reordered and corrupt arguments.
	if q.Limit < 1 || !bytes.Equal(q.Args, args) {
		return nil, ErrBadQuery
	}
	return &q, nil
}

// args encodes the search for other nodes. It omits the caller, on whom only the response depends.
func (s Search) args(asks string) []byte {
	d := index.Document{}.With(argKind, asks).With(argFamily, s.family)
	for _, name := range s.given {
		d = d.With(argGiven, name)
	}
	d = d.With(argGender, s.gender).
		With(argBirthLow, s.birth.low).With(argBirthHigh, s.birth.high).
		With(argDeathLow, s.death.low).With(argDeathHigh, s.death.high).
		With(argPostcode, s.postcode).With(argPractice, s.practice).With(argOrganisation, s.organisation).
		With(argPhone, s.phone).With(argEmail, s.email).
		With(argFuzzy, onOff(s.fuzzy)).With(argExact, onOff(s.exact)).With(argHistory, onOff(s.history))
	return d.With(argLimit, strconv.Itoa(s.limit))
}

// searchFrom reverses args. It drops values beyond the limits of a search, so that DecodeQuery rejects them.
func searchFrom(d index.Document) Search {
	s := Search{
		family: d.First(argFamily), gender: d.First(argGender),
		birth:    dateRange{d.First(argBirthLow), d.First(argBirthHigh)},
		death:    dateRange{d.First(argDeathLow), d.First(argDeathHigh)},
		postcode: d.First(argPostcode), practice: d.First(argPractice), organisation: d.First(argOrganisation),
		phone: d.First(argPhone), email: d.First(argEmail),
		fuzzy: d.First(argFuzzy) == argOn, exact: d.First(argExact) == argOn, history: d.First(argHistory) == argOn,
	}
	for name := range d.Values(argGiven) {
		if len(s.given) < maxGivenValues {
			s.given = append(s.given, name)
		}
	}
	if n, err := strconv.Atoi(d.First(argLimit)); err == nil && n >= 1 && n <= MaxResults {
		s.limit = n
	}
	return s
}

func onOff(on bool) string {
	if on {
		return argOn
	}
	return ""
}
