package registration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a Task's search document. The numbers are stored.
const (
	// fieldList holds a listName for each organisation of the Task.
	fieldList index.Field = 1
	// fieldHit holds the Task's position and NHS number, separated by a space.
	fieldHit index.Field = 2
)

const (
	queryName = "registration/1"
	// searchLimit keeps the matches of a search within the 2 MiB limit of a response between nodes.
	searchLimit = 25_000
	// A longer work list is searched in listParts parts, and so is a part that is too long. maxListed applies to a client
	// that does not ask for pages.
	listParts, maxListed = 4, 90_000

	pageSize           = 100
	maxConcurrentReads = 16
)

// The matches of a query for exceptions. The last two are followed by the NHS number.
const matchOrdinary, matchHidden, matchMerged = "-", "H", "M"

func profile() *index.Profile {
	return &index.Profile{Number: uint8(record.RegistrationTasks), Name: "registration", Composites: []index.Composite{
		{Number: record.FieldRegistrationList, Parts: []index.Part{{Field: fieldList}}, Covers: true},
	}}
}

func listName(role, organisation, kind, status string) string {
	return role + "/" + organisation + "/" + kind + "/" + status
}

func (t task) document(under record.Subject) index.Document {
	d := index.Document{}.With(fieldHit, fmt.Sprintf("%014x_%s %s", t.created.UnixMicro(), t.id, string(under)))
	for _, role := range roles {
		if organisation := t.organisation(role); organisation != "" {
			d = d.With(fieldList, listName(role, organisation, t.kind(), t.status()))
		}
	}
	return d
}

func (s selection) query() *index.Query {
	lists := index.Criterion{Fields: []index.Field{fieldList}, Op: index.Equal}
	for _, kind := range s.Kinds {
		for _, status := range s.Statuses {
			lists.Values = append(lists.Values, listName(s.Role, s.Organisation, kind, status))
		}
	}
	args, _ := json.Marshal(s) // strings cannot fail
	q := &index.Query{
		Profile: profile(), Any: [][]index.Criterion{{lists}}, Limit: searchLimit, Name: queryName, Args: args,
		Check: func(d index.Document) (index.Match, bool) {
			text := d.First(fieldHit)
			_, number, _ := strings.Cut(text, " ")
			return index.Match{Subject: text, Score: 1}, s.includes(number)
		},
	}
	if s.Exceptions {
		q.SubjectCheck = &index.SubjectCheck{Table: uint8(record.Demographics), Match: exceptionOf}
	}
	return q
}

// includes reports whether an NHS number is in the selected part.
func (s selection) includes(number string) bool {
	slot := int(record.Subject(number).Slot())
	return (s.Part == 0 || s.Part == 1+slot%listParts) && (s.Subpart == 0 || s.Subpart == 1+slot/listParts%listParts)
}

func makeQuery(args []byte) (*index.Query, error) {
	var s selection
	if json.Unmarshal(args, &s) != nil || len(s.Kinds) == 0 || len(s.Statuses) == 0 {
		return nil, errors.New("registration: malformed query arguments")
	}
	return s.query(), nil
}

// exceptionOf classifies a patient by the attributes of their Patient record.
func exceptionOf(number string, attributes []byte) index.Match {
	switch s, err := people.AccessStatusOf(record.Record{Attributes: attributes}); {
	case s.Status.State == people.Superseded:
		return index.Match{Subject: matchMerged + number, Score: 1}
	case err != nil || s.Status.State != people.Live || !taskRule.Allows(visibility.Read, s.Security):
		return index.Match{Subject: matchHidden + number, Score: 1}
	}
	return index.Match{Subject: matchOrdinary, Score: 1}
}

// hit is a Task that the index lists.
type hit struct {
	position, number string
	// If set, view reads the state that was searched.
	view people.ViewFunc
}

// read returns the newest version of the Task, or the zero task if that is hidden or no longer matches.
func (h hit) read(ctx context.Context, wanted selection) (task, error) {
	all := taskSet{}
	p, err := people.Resolve(ctx, h.view, access.Caller{}, fhir.Number(h.number), all.add)
	id := h.id()
	switch {
	case errors.Is(err, people.ErrCircle):
		return task{}, nil
	case err != nil || !isVisible(p.Holder) || !wanted.matches(all[id]):
		return task{}, err
	}
	return all[id].shownFor(p.Number), nil
}

// hits returns the visible Tasks of a work list, oldest first. It fails if there are more than limit.
func hits(ctx context.Context, c service.Call, wanted selection, limit int) ([]hit, error) {
	var all []hit
	for pending := []selection{wanted}; len(pending) > 0; pending = pending[1:] {
		more, tooMany, err := appendHits(ctx, c, pending[0], all)
		switch {
		case tooMany && pending[0].Subpart == 0:
			pending = append(pending, pending[0].parts()...)
		case tooMany || len(more) > limit:
			return nil, tooManyTasks()
		case err != nil:
			return nil, err
		default:
			all = more
		}
	}
	return inOrder(all), nil
}

func tooManyTasks() error {
	return rest.TooMany(maxListed, "Tasks in a work list: search by status or code")
}

// inOrder sorts hits by position, and keeps one for each Task.
func inOrder(all []hit) []hit {
	slices.SortFunc(all, func(a, b hit) int { return cmp.Compare(a.position, b.position) })
	return slices.CompactFunc(all, func(a, b hit) bool { return a.position == b.position })
}

// parts divides a whole list or a part.
func (s selection) parts() (all []selection) {
	for i := 1; i <= listParts; i++ {
		part := s
		if s.Part == 0 {
			part.Part = i
		} else {
			part.Subpart = i
		}
		all = append(all, part)
	}
	return all
}

// appendHits appends the visible Tasks that one search finds. A second query finds the few patients whose Tasks may be
// hidden or outdated, so that the total does not need a read for each Task.
func appendHits(ctx context.Context, c service.Call, wanted selection, all []hit) (_ []hit, tooMany bool, err error) {
	var found [2]service.SearchResult
	for i := range found {
		wanted.Exceptions = i == 1
		if found[i], err = c.Search(ctx, wanted.query()); found[i].TooMany || err != nil {
			return nil, found[i].TooMany, err
		}
	}
	exceptions := map[string]bool{}
	for _, m := range found[1].Matches {
		exceptions[m.Subject] = true
	}
	for _, m := range found[0].Matches {
		h := hitOf(m.Subject, found[1].View)
		if !wanted.includes(h.number) {
			continue
		}
		listed := !exceptions[matchHidden+h.number]
		if exceptions[matchMerged+h.number] {
			t, err := h.read(ctx, wanted)
			if err != nil {
				return nil, false, err
			}
			listed = t.version != 0
		}
		if listed {
			all = append(all, h)
		}
	}
	return all, false, nil
}
