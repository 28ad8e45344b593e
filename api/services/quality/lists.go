package quality

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"vertebra/api/framework/job"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a state's search document. The numbers are stored. Deceased, superseded and invalidated patients have
// no fieldNumber, which excludes them from the counts.
const (
	fieldNumber index.Field = 1
	// fieldPractice is absent for restricted patients, which excludes them from a practice's lists and counts.
	fieldPractice index.Field = 2
	// fieldIssues holds the stored issues, and fieldTooOld and fieldStale the days on which the time-based ones begin.
	// All are in base 36.
	fieldIssues index.Field = 3
	fieldTooOld index.Field = 4
	fieldStale  index.Field = 5
	// These hold the days of contactEnds in base 36, and are absent if those are unset.
	fieldMobileEnds   index.Field = 6
	fieldEmailEnds    index.Field = 7
	fieldBadPhoneEnds index.Field = 8
	// fieldDuplicate is the NHS number of a patient who has a possible duplicate.
	fieldDuplicate index.Field = 9
	// fieldMother holds state.Mothers, and fieldChild the NHS number of a patient who has any.
	fieldMother index.Field = 10
	fieldChild  index.Field = 11
)

// profile indexes by practice and not by issue. Every posting slows down loads, and some issues begin without a write.
// Few patients have the last two postings.
var profile = sync.OnceValue(func() *index.Profile {
	return &index.Profile{Number: 110, Name: "quality", Composites: []index.Composite{
		{Number: record.FieldPracticeQuality, Parts: []index.Part{{Field: fieldPractice}, {Field: fieldNumber}}, Covers: true},
		{Number: 11001, Parts: []index.Part{{Field: fieldNumber}}, Covers: true}, // the count of all people
		{Number: 11002, Parts: []index.Part{{Field: fieldDuplicate}}, Covers: true},
		{Number: 11003, Parts: []index.Part{{Field: fieldMother}}, Covers: true},
	}}
})

func (s state) document() index.Document {
	stored, _ := s.issuesOn(0)
	d, number := make(index.Document, 0, 48), string(s.stored.Key.Subject)
	if stored.has(possibleDuplicate) {
		d = d.With(fieldDuplicate, number)
	}
	if len(s.Mothers) > 0 {
		d = d.With(fieldChild, number)
	}
	for _, mother := range s.Mothers {
		d = d.With(fieldMother, string(mother))
	}
	switch {
	case s.Gone && len(d) == 0:
		return nil
	case s.Gone:
		return d.With(fieldIssues, strconv.FormatInt(int64(stored), 36))
	}
	d = d.With(fieldNumber, number)
	if !s.Restricted {
		d = d.With(fieldPractice, s.Practice)
	}
	d = d.With(fieldIssues, strconv.FormatInt(int64(stored), 36)).
		With(fieldTooOld, strconv.FormatInt(int64(s.TooOld), 36)).With(fieldStale, strconv.FormatInt(int64(s.stale()), 36))
	for i, ends := range [...]day{s.ContactEnds.Mobile, s.ContactEnds.Email, s.ContactEnds.BadPhone} {
		if ends != 0 {
			d = d.With(fieldMobileEnds+index.Field(i), strconv.FormatInt(int64(ends), 36))
		}
	}
	return d
}

const (
	queryName           = "quality/1"
	tallyName           = "quality/tally"
	duplicatesQueryName = "quality/duplicates"
	// searchLimit limits one search. lastNumber is the largest ten-digit number.
	searchLimit = 5000
	lastNumber  = 9_999_999_999
)

// selection filters patients by practice, and by having any of some issues on a day. An empty practice or set matches
// all.
type selection struct {
	practice string
	having   issues
	on       day
}

// query selects the NHS numbers from low to high. issuesOf decodes its matches.
func (s selection) query(low, high int64) *index.Query {
	all := []index.Criterion{{Fields: []index.Field{fieldNumber}, Op: index.Range, Values: []string{fmt.Sprintf("%010d", low), fmt.Sprintf("%010d", high)}}}
	if s.practice != "" {
		all = append(all, index.Criterion{Fields: []index.Field{fieldPractice}, Op: index.Equal, Values: []string{s.practice}})
	}
	return &index.Query{
		Profile: profile(), Limit: searchLimit, Any: [][]index.Criterion{all},
		Name: queryName, Args: fmt.Appendf(nil, "%s|%d|%d|%d|%d", s.practice, s.having, int32(s.on), low, high),
		Check: func(d index.Document) (index.Match, bool) {
			has := documentIssues(d, s.on)
			if s.having != 0 && has&s.having == 0 {
				return index.Match{}, false
			}
			return index.Match{Subject: d.First(fieldNumber) + " " + strconv.FormatInt(int64(has), 36), Score: 1}, true
		},
	}
}

// duplicatesQuery is like query, but selects from the patients who have a possible duplicate, by their own posting.
func (s selection) duplicatesQuery(low, high int64) *index.Query {
	q := selection{on: s.on}.query(low, high)
	q.Name, q.Any[0][0].Fields = duplicatesQueryName, []index.Field{fieldDuplicate}
	q.Check = func(d index.Document) (index.Match, bool) {
		has := strconv.FormatInt(int64(documentIssues(d, s.on)), 36)
		return index.Match{Subject: d.First(fieldDuplicate) + " " + has, Score: 1}, true
	}
	return q
}

// makeDuplicatesQuery is the index.QueryMaker of duplicatesQueryName.
func makeDuplicatesQuery(args []byte) (*index.Query, error) {
	return rebuild(args, selection.duplicatesQuery)
}

// backfillDuplicateList adds the posting of the back office's list to a state that an earlier release wrote.
func backfillDuplicateList(of record.Record) (record.Subject, txn.Func) {
	if !bytes.Contains(of.Body, []byte(`"d":[`)) {
		return "", nil
	}
	return of.Key.Subject, func(tx *txn.Tx) error {
		s, err := readState(tx, tx.Subject())
		if err != nil {
			return err
		}
		if s.stored.Version != 0 {
			then := time.UnixMicro(of.Time)
			all, _ := s.issuesOn(today(then))
			s.put(tx, s.stored.Body, all, then)
		}
		return nil
	}
}

// documentIssues returns a patient's issues on a day.
func documentIssues(d index.Document, on day) issues {
	var v [fieldBadPhoneEnds + 1]int64
	for f, text := range d.All() {
		if f >= fieldIssues && f <= fieldBadPhoneEnds {
			v[f], _ = strconv.ParseInt(text, 36, 32)
		}
	}
	has := issues(v[fieldIssues]).
		with(implausibleAge, day(v[fieldTooOld]).reachedBy(on)).with(unconfirmed, day(v[fieldStale]).reachedBy(on))
	return contactEnds{day(v[fieldMobileEnds]), day(v[fieldEmailEnds]), day(v[fieldBadPhoneEnds])}.change(has, on)
}

// tallyQuery is a tally of one practice. It lists the first patients from the NHS number low, in the form of query. If
// first is 0, it instead counts the patients with each set of issues, whose item has no NHS number.
func (s selection) tallyQuery(low int64, first int) *index.Query {
	q := s.query(low, lastNumber)
	if first == 0 {
		q.Check = func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: " " + strconv.FormatInt(int64(documentIssues(d, s.on)), 36), Score: 1}, true
		}
	}
	t := index.Tally{Groups: first == 0, First: first, Ordered: first > 0}
	return q.Tallied(t, tallyName, fmt.Appendf(nil, "%s|%d|%d|%d|%d", s.practice, s.having, int32(s.on), low, first))
}

// page returns at least the first patients from the NHS number low, in order, or all if there are fewer.
// Without a practice it lists the patients who have a possible duplicate.
func (s selection) page(ctx context.Context, env *service.Env, low int64, first int) (found []index.Match, _ error) {
	if low > lastNumber {
		return nil, nil
	}
	query := s.duplicatesQuery
	if s.practice != "" {
		totals, ok, err := service.Tally(ctx, env, 0, s.tallyQuery(low, first))
		if ok || err != nil {
			for _, item := range totals.First {
				found = append(found, index.Match{Subject: item})
			}
			return found, err
		}
		query = s.query
	}
	err := service.Sweep(ctx, env.Store, 0, low, lastNumber, query, func(more []index.Match, _ int64) bool {
		found = append(found, more...)
		return len(found) < first
	})
	slices.SortFunc(found, func(a, b index.Match) int { return strings.Compare(a.Subject, b.Subject) })
	return found, err
}

func issuesOf(m index.Match) (number string, has issues) {
	number, text, _ := strings.Cut(m.Subject, " ")
	n, _ := strconv.ParseInt(text, 36, 32)
	return number, issues(n)
}

// makeQuery is the index.QueryMaker of queryName.
func makeQuery(args []byte) (*index.Query, error) { return rebuild(args, selection.query) }

// makeTally is the index.QueryMaker of tallyName.
func makeTally(args []byte) (*index.Query, error) {
	return rebuild(args, func(s selection, low, first int64) *index.Query {
		return s.tallyQuery(low, int(max(0, min(first, searchLimit))))
	})
}

// rebuild returns the query that has the given arguments: a selection and two numbers.
func rebuild(args []byte, build func(s selection, a, b int64) *index.Query) (*index.Query, error) {
	var s selection
	var a, b int64
	var numbers string
	s.practice, numbers, _ = strings.Cut(string(args), "|")
	_, err := fmt.Sscanf(numbers, "%d|%d|%d|%d", &s.having, &s.on, &a, &b)
	if q := build(s, a, b); err == nil && slices.Equal(q.Args, args) {
		return q, nil
	}
	return nil, fmt.Errorf("%w: invalid query arguments", txn.ErrCorrupt)
}

// tally is a count of people and their issues.
type tally struct {
	People int             `json:"people"`
	Issues [issueKinds]int `json:"issues"`
	AsOf   time.Time       `json:"asOf"`
	// Partial means that the backfill had not finished when the count began.
	Partial bool `json:"partial,omitempty"`
	// Next is the first number that is not counted.
	Next int64 `json:"next"`
}

// begin returns an empty tally as of now.
func (s *server) begin(ctx context.Context) (tally, error) {
	whole, err := s.isBackfilled(ctx, backfillName, &s.backfilled)
	if err != nil {
		return tally{}, err
	}
	return tally{AsOf: s.env.Now().UTC().Truncate(time.Second), Partial: !whole}, nil
}

// add continues counting the patients of a practice, or of all practices, until it finishes or has run for about most.
func (t *tally) add(ctx context.Context, env *service.Env, practice string, most time.Duration) error {
	began := time.Now()
	return service.Sweep(ctx, env.Store, 0, t.Next, lastNumber, selection{practice: practice, on: today(t.AsOf)}.query, func(found []index.Match, upTo int64) bool {
		for _, match := range found {
			t.addPeople(match, 1)
		}
		t.Next = upTo + 1
		return time.Since(began) < most
	})
}

// addPeople counts some patients who have the issues of a match.
func (t *tally) addPeople(like index.Match, count int) {
	_, has := issuesOf(like)
	for i := range issueKinds {
		if has.has(i) {
			t.Issues[i] += count
		}
	}
	t.People += count
}

// addPractice counts all patients of a practice.
func (t *tally) addPractice(ctx context.Context, env *service.Env, practice string) error {
	totals, ok, err := service.Tally(ctx, env, 0, selection{practice: practice, on: today(t.AsOf)}.tallyQuery(0, 0))
	if !ok && err == nil {
		return t.add(ctx, env, practice, math.MaxInt64)
	}
	for item, count := range totals.Groups {
		t.addPeople(index.Match{Subject: item}, count)
	}
	t.Next = lastNumber + 1
	return err
}

// summary is the response form of a tally.
type summary struct {
	Practice string             `json:"practice,omitempty"`
	People   int                `json:"people"`
	Issues   map[string]int     `json:"issues"`
	Complete map[string]float64 `json:"complete"`
	AsOf     time.Time          `json:"asOf"`
	Partial  bool               `json:"partial,omitempty"`
}

func (t tally) summary(practice string) summary {
	with := func(lack issue) float64 {
		return math.Round(1000*float64(t.People-t.Issues[lack])/float64(max(t.People, 1))) / 1000
	}
	s := summary{practice, t.People, map[string]int{}, map[string]float64{"email": with(noEmail), "mobile": with(noMobile)}, t.AsOf, t.Partial || t.Next <= lastNumber}
	for i, code := range codes {
		s.Issues[code] = t.Issues[i]
	}
	return s
}

// census is the checkpoint of the count of all patients. Once it is stored, at least one field is set.
type census struct {
	Last    *tally `json:"last,omitempty"`
	Running *tally `json:"running,omitempty"`
}

var censuses = txn.Table[census]{ID: record.QualitySummaries}

// countTime is both the time slice of the count of all patients and the pause between slices.
const countTime = 2 * time.Second

// count returns the latest complete count of all patients, or the first one's progress. The first request starts the
// count, and the timer continues it with goOn set. It is repeated daily, or every ten minutes during the backfill.
func (s *server) count(ctx context.Context, goOn bool) (tally, error) {
	c, err := job.Load(ctx, s.env.Store, censuses, censuses.Key("quality/summary", ""))
	if err != nil {
		return tally{}, err
	}
	stored := &c.State
	switch {
	case c.Version != 0 && *stored == census{}:
		return tally{}, txn.ErrCorrupt
	case c.Version != 0 && !goOn:
		return *cmp.Or(stored.Last, stored.Running), nil
	}
	if stored.Running == nil {
		begun, err := s.begin(ctx)
		if err != nil {
			return begun, err
		}
		stored.Running = &begun
	}
	t := stored.Running
	if err := t.add(ctx, s.env, "", countTime); err != nil {
		return *t, err
	}
	rest := countTime
	if t.Next > lastNumber {
		stored.Last, stored.Running, rest = t, nil, 24*time.Hour
		if t.Partial {
			rest = 10 * time.Minute
		}
	}
	if err = c.Save(ctx, s.env.Store, nil, record.Due(s.env.Now().Add(rest))); errors.Is(err, job.ErrSuperseded) {
		err = nil // another node has counted the same range
	}
	return *t, err
}
