package recall

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	// queryName changes with documentFormat. A node that indexes an earlier format does not know the name and declines
	// the search, so it cannot contribute an incomplete result.
	queryName = "recall/given/2"
	// deviceQueryName is the name of a query for implants.
	deviceQueryName = "recall/device/1"
	// maxPatients keeps the matches, at 21 bytes each, within the 2 MiB limit of a response between nodes.
	maxPatients = 90_000
	// maxPeriodDays is the longest period that uses the index of days. Longer and open periods are checked against the
	// records.
	maxPeriodDays = 366
)

// criteria holds the criteria of a recall. An empty field matches everything. code is a SNOMED CT identifier
// or one of deviceTerms.
type criteria struct{ lot, code, from, to string }

// request holds the criteria and selects a page.
type request struct {
	criteria
	after string
	limit int
}

func invalid(parameter, text string) error {
	issue := fhir.GenericError(400, "invalid", parameter+" "+text)
	issue.Expression = []string{parameter}
	return issue
}

func parseRequest(parameters map[string][]string) (r request, err error) {
	sent, err := service.Query(parameters, "lot", "medicine", "from", "to", "limit", "after", "device", "serial")
	if err == nil {
		r.limit, err = service.PageLimit(sent["limit"], 100, 1000)
	}
	if issue := new(fhir.Issue); errors.As(err, &issue) {
		return r, invalid(issue.Expression[0], issue.Diagnostics)
	}
	r.criteria = criteria{service.FoldLot(sent["lot"]), sent["medicine"], sent["from"], sent["to"]}
	if system, code, is := params.Token(r.code); is && code != "" && service.NamesProducts(system) {
		r.code = code
	}
	switch {
	case strings.Contains(norm.NFKC.String(sent["lot"]), ","):
		return r, invalid("lot", "must be one lot, without a comma: send one request for each lot")
	case strings.Contains(sent["medicine"], ","):
		return r, invalid("medicine", "must be one code, without a comma: send one request for each code")
	case r.lot == "" && sent["lot"] != "":
		return r, invalid("lot", "has nothing but punctuation and spaces")
	}
	if sent["device"] != "" || sent["serial"] != "" {
		if r.code, err = parseDevice(sent); err != nil {
			return r, err
		}
	} else if r.isDevice() {
		return r, badMedicine()
	}
	r.after = sent["after"]
	return r, r.check()
}

// parseDevice returns the code that finds the implants which the parameters device and serial name.
func parseDevice(sent map[string]string) (string, error) {
	gtin, valid := service.ParseGTIN(sent["device"])
	serial := sent["serial"]
	switch {
	case sent["device"] == "":
		return "", invalid("serial", "requires device")
	case sent["medicine"] != "":
		return "", invalid("device", "cannot be combined with medicine")
	case !valid:
		return "", invalid("device", "must be one GTIN of 8, 12, 13 or 14 digits with a correct check digit")
	case strings.Contains(norm.NFKC.String(serial), ","):
		return "", invalid("serial", "must be one serial number, without a comma: send one request for each")
	case serial != "" && service.FoldLot(serial) == "":
		return "", invalid("serial", "has nothing but punctuation and spaces")
	}
	terms := deviceTerms(gtin, serial)
	return terms[len(terms)-1], nil
}

func badMedicine() error {
	return invalid("medicine", "must be one SNOMED CT code, of at most 18 digits")
}

func (q criteria) isDevice() bool { return strings.HasPrefix(q.code, "D") }

// list identifies the recall to the pager.
func (q criteria) list() paging.List {
	return paging.List{Name: []string{"FindRecipients", q.lot, q.code, q.from, q.to},
		Invalid: invalid("after", "must be what an earlier answer had as next")}
}

func (q criteria) check() error {
	isDay := func(text string) bool {
		_, err := time.Parse(time.DateOnly, text)
		return text == "" || err == nil
	}
	switch {
	case q.lot == "" && q.code == "":
		return invalid("lot", "or medicine is required")
	case q.code != "" && !isCode(q.code) && !q.isDevice():
		return badMedicine()
	case !isDay(q.from):
		return invalid("from", "must be a day, as YYYY-MM-DD")
	case !isDay(q.to):
		return invalid("to", "must be a day, as YYYY-MM-DD")
	case q.to != "" && q.from > q.to:
		return invalid("from", "must not be after to")
	}
	return nil
}

// makeQuery builds the query that another node has sent.
func makeQuery(args []byte) (*index.Query, error) {
	parts := strings.Split(string(args), "\x00")
	if len(parts) != 4 {
		return nil, errors.New("recall: malformed query arguments")
	}
	q := criteria{parts[0], parts[1], parts[2], parts[3]}
	if err := q.check(); err != nil {
		return nil, err
	}
	return q.query(), nil
}

func (q criteria) query() *index.Query {
	var all []index.Criterion
	require := func(f index.Field, values ...string) {
		if values[0] != "" {
			all = append(all, index.Criterion{Fields: []index.Field{f}, Op: index.Equal, Values: values})
		}
	}
	require(fieldLot, q.lot)
	require(fieldCode, q.code)
	if days := daysBetween(q.from, q.to, maxPeriodDays); days != nil {
		require(fieldDay, append(days, anyDay)...)
	}
	name := queryName
	if q.isDevice() {
		name = deviceQueryName
	}
	return &index.Query{
		Profile: profile(), Any: [][]index.Criterion{all}, Limit: maxPatients,
		Name: name, Args: []byte(strings.Join([]string{q.lot, q.code, q.from, q.to}, "\x00")),
		Certain:      len(all) == 1 && q.from == "" && q.to == "",
		Check:        func(d index.Document) (index.Match, bool) { return index.Match{Score: 1}, q.matches(d) },
		SubjectCheck: &index.SubjectCheck{Table: uint8(record.Demographics), ExceptionField: people.FieldUnusual, Backfill: people.UnusualBackfill, Match: matchOf},
	}
}

// matches reports whether a single dose in the document has the lot and the code, and overlaps the period.
func (q criteria) matches(d index.Document) bool {
	hasLot, hasCode := false, false
	for field, value := range d.All() {
		switch field {
		case fieldLot:
			hasLot = hasLot || value == q.lot
		case fieldCode:
			hasCode = hasCode || value == q.code
		case fieldSpan:
			first, last, _ := strings.Cut(value, "/")
			overlaps := (last == "" || last >= q.from) && (q.to == "" || first <= q.to)
			if overlaps && (hasLot || q.lot == "") && (hasCode || q.code == "") {
				return true
			}
			hasLot, hasCode = false, false
		}
	}
	return false
}

// A match consists of one of these letters and the record's NHS number.
const (
	matchListed   = "L"
	matchWithheld = "W"
	matchMerged   = "M"
)

// matchOf decides from the attributes of a Patient whether the person may be listed. A person without a Patient has
// nothing to hide. A vaccination without an NHS number is withheld, under a hash that keeps the match as short as others.
func matchOf(subject string, attributes []byte) index.Match {
	if _, ok := fhir.ParseNumber(subject); !ok {
		sum := sha256.Sum256([]byte(subject))
		return index.Match{Subject: matchWithheld + "-" + base64.RawURLEncoding.EncodeToString(sum[:])[:9], Score: 1}
	}
	letter := matchListed
	if attributes != nil {
		switch standing, err := people.AccessStatusOf(record.Record{Attributes: attributes}); {
		case standing.Status.State == people.Superseded:
			letter = matchMerged
		case err != nil || standing.IsUnusual():
			letter = matchWithheld
		}
	}
	return index.Match{Subject: letter + subject, Score: 1}
}
