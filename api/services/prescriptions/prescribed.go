package prescriptions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// QueryPrescribed names the query for an organisation's prescriptions. Other nodes rebuild it with MakePrescribed.
const QueryPrescribed = "prescriptions/prescribed"

// MaxExamined is the maximum number of prescriptions that one call of [Service.Prescribed] reads.
const MaxExamined = 1000

// lastPosition follows the position of every prescription.
const lastPosition = "99991231235959~"

// position orders an organisation's prescriptions by date, and then by ID.
func (c Candidate) position() string { return c.written + string(c.ID) }

// parseCandidate parses a value of fieldOf.
func parseCandidate(text string) (Candidate, bool) {
	parts := strings.Split(text, separator)
	if len(parts) != 3 {
		return Candidate{}, false
	}
	return Candidate{record.Subject(parts[0]), ID(parts[1]), parts[2]}, true
}

// makePrescribed returns the query for the prescriptions whose positions follow after, up to and including last.
func makePrescribed(organisation, after, last string, count int) *index.Query {
	dateOf := func(position string) string { return position[:min(len(position), len(dateForm))] }
	return &index.Query{
		Profile: profile(), Limit: 3 * count, Name: QueryPrescribed,
		Args: []byte(strings.Join([]string{strconv.Itoa(count), after, last, organisation}, separator)),
		Any: [][]index.Criterion{{
			{Fields: []index.Field{fieldPrescriber}, Op: index.Equal, Values: []string{organisation}},
			{Fields: []index.Field{fieldWritten}, Op: index.Range, Values: []string{dateOf(after), dateOf(last)}},
		}},
		Check: func(d index.Document) (index.Match, bool) {
			text := strings.Clone(d.First(fieldOf))
			c, ok := parseCandidate(text)
			return index.Match{Subject: text, Score: 1}, ok && after < c.position() && c.position() <= last
		},
	}
}

// MakePrescribed is the index.QueryMaker of QueryPrescribed.
func MakePrescribed(args []byte) (*index.Query, error) {
	parts := strings.SplitN(string(args), separator, 4)
	if len(parts) != 4 || parts[2] == "" || parts[3] == "" {
		return nil, txn.ErrCorrupt
	}
	count, err := strconv.Atoi(parts[0])
	if err != nil || count < 1 || count > MaxExamined {
		return nil, txn.ErrCorrupt
	}
	return makePrescribed(parts[3], parts[1], parts[2], count), nil
}

// PrescribedPage selects some of the prescriptions that an organisation has ordered, oldest first.
type PrescribedPage struct {
	Organisation string
	// After is the position at which the previous page ended, or "".
	After string
	// Count is the number of prescriptions to examine, at most MaxExamined.
	Count int
	// Keep selects among the outstanding prescriptions. It is called concurrently.
	Keep func(p *Prescription, order []byte) bool
}

// Prescribed returns the outstanding prescriptions of a page that it keeps, and the position at which the page ends, or
// "" if it is the last. It adds no patient to the audit entry.
func (s Service) Prescribed(ctx context.Context, page PrescribedPage) (kept []*Prescription, end string, err error) {
	candidates, view, more, err := s.findPrescribed(ctx, page)
	if err != nil {
		return nil, "", err
	}
	kept = make([]*Prescription, len(candidates))
	err = s.Shards.Each(ctx, len(candidates), func(ctx context.Context, i int) error {
		c := candidates[i]
		return view(ctx, c.Person, func(r record.Reader) error {
			p, found, err := loadVisible(r, c.Person, c.ID)
			if err != nil {
				return err
			}
			if !found {
				return nil
			}
			p.CatchUp(s.Shards.Now())
			if !p.IsOutstanding() {
				return nil
			}
			order, err := p.OrderBody(r)
			if err == nil && page.Keep(p, order) {
				kept[i] = p
			}
			return err
		})
	})
	if more {
		end = candidates[len(candidates)-1].position()
	}
	return slices.DeleteFunc(kept, func(p *Prescription) bool { return p == nil }), end, err
}

// findPrescribed returns the candidates of a page in order, a view in which to read them, and whether more follow.
//
// A search that exceeds its limit returns a sample. The page cannot extend beyond the sample's first Count, so the next
// search ends there, which leaves about a third of the matches.
func (s Service) findPrescribed(ctx context.Context,
	page PrescribedPage) (found []Candidate, view people.ViewFunc, more bool, err error) {
	for last := lastPosition; ; {
		var result service.SearchResult
		result, err = s.Shards.Search(ctx, makePrescribed(page.Organisation, page.After, last, page.Count))
		if err != nil {
			return nil, nil, false, err
		}
		found = candidatesOf(result)
		if len(found) > page.Count {
			found, more = found[:page.Count], true
		} else if result.TooMany {
			return nil, nil, false, errors.New("prescriptions: a search exceeded its limit without returning a sample")
		}
		if !result.TooMany {
			return found, result.View, more, nil
		}
		last = found[page.Count-1].position()
	}
}

// candidatesOf returns the matches of a search, oldest first.
func candidatesOf(result service.SearchResult) (found []Candidate) {
	for _, match := range result.Matches {
		if c, ok := parseCandidate(match.Subject); ok {
			found = append(found, c)
		}
	}
	slices.SortFunc(found, func(a, b Candidate) int {
		return cmp.Or(strings.Compare(a.written, b.written), strings.Compare(string(a.ID), string(b.ID)))
	})
	return found
}
