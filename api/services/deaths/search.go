package deaths

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a registration's search document. The numbers are persisted and must not change.
const (
	// fieldSortKey is the sort key: the time of receipt, a hyphen and the registration number.
	fieldSortKey index.Field = 1
	// fieldStatus is absent while the registration has a plan.
	fieldStatus index.Field = 2
	fieldReason index.Field = 3
	// fieldTally is the category for the statistics: the way of resolution or the status. A matched registration adds a
	// space and the days from death to recording.
	fieldTally index.Field = 4
)

func profile() *index.Profile {
	return &index.Profile{Number: 100, Name: "deaths", Composites: []index.Composite{
		{Number: record.FieldDeathList, Parts: []index.Part{{Field: fieldStatus}, {Field: fieldSortKey}}, Covers: true},
		{Number: 10001, Parts: []index.Part{{Field: fieldSortKey}}, Covers: true}, // the statistics
	}}
}

// lastStamp is the largest timestamp in a sort key, in the year 5138.
const lastStamp = 1e17 - 1

// stamp formats Unix microseconds so that the strings sort chronologically.
func stamp(micros int64) string { return fmt.Sprintf("%017d", micros) }

func (g registration) document() index.Document {
	d := index.Document(nil).With(fieldSortKey, stamp(g.Received.UnixMicro())+"-"+g.Number)
	if len(g.Plan) > 0 {
		return d.With(fieldTally, unresolved)
	}
	tally := g.Status
	if g.Status == matched || g.Status == dismissed {
		tally = g.Way
	}
	if died, dated := calendar.ParseDay(g.DeathDate); dated && g.Status == matched {
		tally += " " + strconv.Itoa(max(0, int(calendar.DayOf(g.Recorded)-died)))
	}
	return d.With(fieldStatus, g.Status).With(fieldReason, g.Reason).With(fieldTally, tally)
}

const (
	queryName = "deaths/1"
	tallyName = "deaths/tally"
	// searchLimit limits one search, maxTotal a list's total, and maxInStatistics the registrations in the statistics.
	searchLimit     = 10_000
	maxTotal        = 100_000
	maxInStatistics = 2_000_000
)

// selection filters registrations by status and reason. An empty field matches all.
type selection struct{ status, reason string }

// query selects the registrations received from low to high. Each Match.Subject holds fieldSortKey, a space and fieldTally.
func (s selection) query(low, high int64) *index.Query {
	all := []index.Criterion{{Fields: []index.Field{fieldSortKey}, Op: index.Range, Values: []string{stamp(low), stamp(high) + "."}}}
	if s.status != "" {
		all = append(all, index.Criterion{Fields: []index.Field{fieldStatus}, Op: index.Equal, Values: []string{s.status}})
	}
	return &index.Query{
		Profile: profile(), Limit: searchLimit, Any: [][]index.Criterion{all},
		Name: queryName, Args: fmt.Appendf(nil, "%s|%s|%d|%d", s.status, s.reason, low, high),
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(fieldSortKey) + " " + d.First(fieldTally), Score: 1}, s.reason == "" || d.First(fieldReason) == s.reason
		},
	}
}

// makeQuery is the index.QueryMaker of queryName.
func makeQuery(args []byte) (*index.Query, error) {
	if parts := strings.Split(string(args), "|"); len(parts) == 4 {
		low, _ := strconv.ParseInt(parts[2], 10, 64)
		high, _ := strconv.ParseInt(parts[3], 10, 64)
		if q := (selection{parts[0], parts[1]}).query(low, high); string(q.Args) == string(args) {
			return q, nil
		}
	}
	return nil, fmt.Errorf("%w: invalid query arguments", txn.ErrCorrupt)
}

// tallyQuery is a tally of a selection that has a status. It lists the first sort keys above after, which begins with
// the time from. If first is 0, it counts the registrations instead.
func (s selection) tallyQuery(from int64, after string, first int) *index.Query {
	q := s.query(from, lastStamp)
	q.Check = func(d index.Document) (index.Match, bool) {
		return index.Match{Subject: d.First(fieldSortKey), Score: 1}, s.reason == "" || d.First(fieldReason) == s.reason
	}
	t := index.Tally{Most: maxTotal}
	if first > 0 {
		t = index.Tally{First: first, After: after, Ordered: true}
	}
	return q.Tallied(t, tallyName, fmt.Appendf(nil, "%s|%s|%d|%d|%s", s.status, s.reason, from, first, after))
}

// makeTally is the index.QueryMaker of tallyName.
func makeTally(args []byte) (*index.Query, error) {
	if parts := strings.SplitN(string(args), "|", 5); len(parts) == 5 {
		from, _ := strconv.ParseInt(parts[2], 10, 64)
		first, _ := strconv.Atoi(parts[3])
		q := selection{parts[0], parts[1]}.tallyQuery(from, parts[4], min(first, searchLimit))
		if string(q.Args) == string(args) {
			return q, nil
		}
	}
	return nil, fmt.Errorf("%w: invalid query arguments", txn.ErrCorrupt)
}

// count returns the number of selected registrations, up to maxTotal.
func (s selection) count(ctx context.Context, env *service.Env, age time.Duration) (total int, err error) {
	if totals, ok, err := service.Tally(ctx, env, age, s.tallyQuery(0, "", 0)); ok || err != nil {
		return min(totals.Count, maxTotal), err
	}
	err = service.Sweep(ctx, env.Store, age, 0, lastStamp, s.query, func(found []index.Match, _ int64) bool {
		total += len(found)
		return total < maxTotal
	})
	return min(total, maxTotal), err
}

// list identifies the selected registrations to the pager.
func (s selection) list(operation string) paging.List {
	return paging.List{Name: []string{operation, s.status, s.reason},
		Invalid: service.BadField("after", "must be what an earlier answer had as next")}
}

// sortKeys returns the sort keys of one page, starting after the given key, which may be empty.
func (s selection) sortKeys(ctx context.Context, env *service.Env, after string, most int) (places []string, err error) {
	var from int64
	if after != "" {
		received, number, _ := strings.Cut(after, "-")
		if from, err = strconv.ParseInt(received, 10, 64); err != nil || stamp(from) != received || !isNumber(number) {
			return nil, service.BadField("after", "must be what an earlier answer had as next")
		}
	}
	if totals, ok, err := service.Tally(ctx, env, 0, s.tallyQuery(from, after, most)); ok || err != nil {
		return totals.First, err
	}
	err = service.Sweep(ctx, env.Store, 0, from, lastStamp, s.query, func(found []index.Match, _ int64) bool {
		for _, match := range found {
			if place, _, _ := strings.Cut(match.Subject, " "); place > after {
				places = append(places, place)
			}
		}
		return len(places) < most
	})
	slices.Sort(places)
	return places[:min(len(places), most)], err
}

// statistics holds the statistics for a period. A cancelled registration counts only as received.
type statistics struct {
	Received      int `json:"received"`
	MatchedAtOnce int `json:"matchedAtOnce"`
	MatchedLater  int `json:"matchedLater"`
	ByHand        int `json:"byHand"`
	Unresolved    int `json:"unresolved"`
	// MedianDays is nil if no registration was matched.
	MedianDays *float64 `json:"medianDaysToRecord"`
}

// statisticsOf returns the statistics for an inclusive range of British days.
func statisticsOf(ctx context.Context, env *service.Env, first, last calendar.Day) (f statistics, err error) {
	from, to := max(0, first.Start().UnixMicro()), min(max(0, last.End().UnixMicro())-1, lastStamp)
	counts, byDays, dated := map[string]int{}, map[int]int{}, 0
	err = service.Sweep(ctx, env.Store, 0, from, to, selection{}.query, func(found []index.Match, _ int64) bool {
		for _, match := range found {
			_, tally, _ := strings.Cut(match.Subject, " ")
			way, text, _ := strings.Cut(tally, " ")
			counts[way]++
			if days, err := strconv.Atoi(text); err == nil {
				byDays[days]++
				dated++
			}
		}
		f.Received += len(found)
		return f.Received <= maxInStatistics
	})
	if f.Received > maxInStatistics {
		return f, cmp.Or(err, error(service.BadField("to", "must be nearer to from: these days have more than 2,000,000 registrations")))
	}
	f.MatchedAtOnce, f.MatchedLater, f.ByHand, f.Unresolved = counts[atOnce], counts[later], counts[byHand], counts[unresolved]
	median, passed := 0.0, 0
	for _, days := range slices.Sorted(maps.Keys(byDays)) {
		for _, middle := range [...]int{(dated - 1) / 2, dated / 2} {
			if passed <= middle && middle < passed+byDays[days] {
				median += float64(days) / 2
			}
		}
		passed, f.MedianDays = passed+byDays[days], &median
	}
	return f, err
}
