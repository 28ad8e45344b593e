package demographics

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"vertebra/index"
)

// QueryName is what every query of this service travels under: the service and the
// version of the form of its arguments.
const QueryName = "demographics/1"

// MaxQueryArgs bounds the arguments of a travelling query, in bytes. The longest valid
// search needs less: its 16 texts are clipped to maxValueBytes.
const MaxQueryArgs = 4 << 10

// ErrBadQuery is returned for arguments that no query of this build has.
var ErrBadQuery = errors.New("demographics: bad query arguments")

// The arguments of a query are a list of numbered texts, in this order, those that are
// empty left out. index.Document is such a list and has a codec already; JSON, which
// was tried first, escapes some names to more than MaxQueryArgs. The numbers mean
// nothing beyond QueryName.
const (
	argAsks index.Field = iota + 1
	argFamily
	argGiven // repeated, in order; of a newcomer all given names in one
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

// The values of argAsks, and of switches that are on.
const (
	asksSearch     = "search"
	asksMatch      = "match"
	asksDuplicates = "duplicates"
	argOn          = "1"
)

// DecodeQuery makes a travelled query again: an index.QueryMaker. It returns
// ErrBadQuery for arguments that no query of this package ever had.
func DecodeQuery(args []byte) (*index.Query, error) {
	d := index.Document(slices.Clone(args))                                           // its values alias it, and args stay the caller's
	if len(args) > MaxQueryArgs || d.First(argBirthLow)+d.First(argBirthHigh) == "" { // every query names a birth date
		return nil, ErrBadQuery
	}
	for _, text := range d.All() {
		if len(text) > maxValueBytes { // comparing names costs the square of their length
			return nil, ErrBadQuery
		}
	}
	var q index.Query
	switch d.First(argAsks) {
	case asksSearch:
		q = searchFrom(d).query() // of an older build it has the search's own limit
	case asksMatch:
		s := searchFrom(d)
		limit, _ := strconv.Atoi(d.First(argLimit))
		s.limit, s.fuzzy = min(limit, maxMatchLimit), true
		q = *s.matchQuery()
	case asksDuplicates:
		q = Newcomer{
			family: d.First(argFamily), given: d.First(argGiven), gender: d.First(argGender),
			birth: d.First(argBirthLow), postcode: d.First(argPostcode),
			newborn: d.First(argNewborn) == argOn, ignorePotential: d.First(argIgnorePotential) == argOn,
		}.DuplicateQuery()
	default:
		return nil, ErrBadQuery
	}
	// One check for all that could be wrong: what is unknown, repeated, out of order or
	// damaged is not what these fields encode to.
	if q.Limit < 1 || !bytes.Equal(q.Args, args) {
		return nil, ErrBadQuery
	}
	return &q, nil
}

// args is what the search is made again from. The caller stays behind: what may be
// shown is decided where the answer is made, and matching asks nobody who calls.
func (s Search) args(asks string) []byte {
	d := index.Document{}.With(argAsks, asks).With(argFamily, s.family)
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

// searchFrom is the opposite of args, within the limits of a search: what is over them
// is left out, so that no query is made of it and DecodeQuery sees the difference.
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
