package recall

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/people"
	"vertebra/api/service"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	queryName = "recall/given"
	// mostPeople keeps the matches within the 2 MiB of an answer between nodes, at 21 bytes each.
	mostPeople = 90_000
	// mostDays is the longest period that the index narrows by. The days of a longer or an open one are checked on the records.
	mostDays = 366
)

// question is what is recalled. An empty member fits everything.
type question struct{ lot, code, from, to string }

// request is a question and one page of its answer.
type request struct {
	question
	after fhir.Number
	limit int
}

func invalid(parameter, text string) error {
	issue := fhir.Refused(400, "invalid", parameter+" "+text)
	issue.Expression = []string{parameter}
	return issue
}

func parseRequest(parameters map[string][]string) (r request, err error) {
	sent, err := service.Query(parameters, "lot", "medicine", "from", "to", "limit", "after")
	if err == nil {
		r.limit, err = service.PageLimit(sent["limit"], 100, 1000)
	}
	if issue := new(fhir.Issue); errors.As(err, &issue) {
		return r, invalid(issue.Expression[0], issue.Diagnostics)
	}
	r.question = question{foldLot(sent["lot"]), sent["medicine"], sent["from"], sent["to"]}
	if system, code, is := strings.Cut(r.code, "|"); is && code != "" && service.NamesProducts(system) {
		r.code = code
	}
	if r.lot == "" && sent["lot"] != "" {
		return r, invalid("lot", "has nothing but hyphens and blanks")
	}
	if after := sent["after"]; after != "" {
		last, err := strconv.ParseUint(after[1:], 36, 64)
		if err != nil || after[0] != 'p' || last > 9_999_999_999 {
			return r, invalid("after", "must be what an earlier answer had as next")
		}
		r.after = fhir.Number(strconv.FormatUint(last+10_000_000_000, 10)[1:])
	}
	return r, r.check()
}

// cursor is where a page ends. It goes into URLs, so it is not written as an NHS number.
func cursor(last fhir.Number) string {
	n, _ := strconv.ParseUint(string(last), 10, 64)
	return "p" + strconv.FormatUint(n, 36)
}

func (q question) check() error {
	isDay := func(text string) bool {
		_, err := time.Parse(time.DateOnly, text)
		return text == "" || err == nil
	}
	switch {
	case q.lot == "" && q.code == "":
		return invalid("lot", "or medicine is required")
	case q.code != "" && !isCode(q.code):
		return invalid("medicine", "must be one SNOMED CT code, of at most 18 digits")
	case !isDay(q.from):
		return invalid("from", "must be a day, as YYYY-MM-DD")
	case !isDay(q.to):
		return invalid("to", "must be a day, as YYYY-MM-DD")
	case q.to != "" && q.from > q.to:
		return invalid("from", "must not be after to")
	}
	return nil
}

// makeQuery is the index.QueryMaker of queryName.
func makeQuery(args []byte) (*index.Query, error) {
	parts := strings.Split(string(args), "\x00")
	if len(parts) != 4 {
		return nil, errors.New("recall: not the arguments of a query")
	}
	q := question{parts[0], parts[1], parts[2], parts[3]}
	if err := q.check(); err != nil {
		return nil, err
	}
	return q.query(), nil
}

func (q question) query() *index.Query {
	var all []index.Criterion
	require := func(f index.Field, values ...string) {
		if values[0] != "" {
			all = append(all, index.Criterion{Fields: []index.Field{f}, Op: index.Equal, Values: values})
		}
	}
	require(fieldLot, q.lot)
	require(fieldCode, q.code)
	first, open := time.Parse(time.DateOnly, q.from)
	if last, err := time.Parse(time.DateOnly, q.to); open == nil && err == nil && last.Before(first.AddDate(0, 0, mostDays)) {
		days := []string{undated}
		for day := first; !day.After(last); day = day.AddDate(0, 0, 1) {
			days = append(days, day.Format(time.DateOnly))
		}
		require(fieldDay, days...)
	}
	return &index.Query{
		Profile: profile(), Any: [][]index.Criterion{all}, Limit: mostPeople,
		Name: queryName, Args: []byte(strings.Join([]string{q.lot, q.code, q.from, q.to}, "\x00")),
		Certain: len(all) == 1 && q.from == "" && q.to == "",
		Check:   func(d index.Document) (index.Match, bool) { return index.Match{Score: 1}, q.fits(d) },
		Owner:   &index.Owner{Table: uint8(record.Demographics), Unusual: people.FieldUnusual, Backfill: people.UnusualBackfill, Match: matchOf},
	}
}

// fits reports whether one thing that was given has the lot, the code and the day.
func (q question) fits(d index.Document) bool {
	hasLot, hasCode := false, false
	for field, value := range d.All() {
		switch field {
		case fieldLot:
			hasLot = value == q.lot
		case fieldCode:
			hasCode = hasCode || value == q.code
		case fieldDay:
			if (hasLot || q.lot == "") && (hasCode || q.code == "") && (value == undated || value >= q.from && (q.to == "" || value <= q.to)) {
				return true
			}
			hasLot, hasCode = false, false
		}
	}
	return false
}

// A match is one of these letters and the number that the record is under.
const (
	matchListed   = "L"
	matchWithheld = "W"
	matchMerged   = "M"
)

// matchOf tells from the attributes of a Patient whether the person may be listed. A person without a Patient has nothing to conceal.
func matchOf(subject string, attributes []byte) index.Match {
	letter := matchListed
	if attributes != nil {
		switch standing, err := people.StandingOf(record.Record{Attributes: attributes}); {
		case standing.Status.State == people.Superseded:
			letter = matchMerged
		case err != nil || standing.IsUnusual():
			letter = matchWithheld
		}
	}
	return index.Match{Of: letter + subject, Score: 1}
}
