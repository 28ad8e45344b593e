package registration

import (
	"context"
	"fmt"
	"testing"

	"vertebra/api/framework/service"
	"vertebra/index"
)

// listCall searches a work list with one Task for each of size patients. Patient 0 is restricted. The first
// onOldNode patients are on a node that ignores selection.Part.
type listCall struct {
	service.Call
	size, onOldNode int
}

func (c listCall) Search(_ context.Context, sent *index.Query) (found service.SearchResult, err error) {
	q, err := makeQuery(sent.Args)
	if err != nil || q.SubjectCheck != nil {
		return service.SearchResult{Matches: []index.Match{{Subject: matchHidden + "0"}}}, err
	}
	for i := 0; i < c.size && !found.TooMany; i++ {
		if m, ok := q.Check(index.Document{}.With(fieldHit, fmt.Sprintf("%06d %d", i, i))); ok || i < c.onOldNode {
			found.Matches = append(found.Matches, m)
			found.TooMany = len(found.Matches) > q.Limit
		}
	}
	return found, nil
}

func TestWorkListLongerThanOneSearch(t *testing.T) {
	wanted := selection{Kinds: []string{transfer}, Statuses: []string{requested}}
	all, err := hits(t.Context(), listCall{size: maxListed + 1, onOldNode: 1000}, wanted, maxListed)
	if err != nil || len(all) != maxListed {
		t.Fatalf("%d Tasks: %v", len(all), err)
	}
	for i, h := range all {
		if h.number != fmt.Sprint(i+1) {
			t.Fatalf("Task %d belongs to patient %s", i, h.number)
		}
	}
	const long = listParts*searchLimit + 5000
	if all, err := hits(t.Context(), listCall{size: long + 1}, wanted, long); err != nil || len(all) != long {
		t.Errorf("%d Tasks in subparts, want %d: %v", len(all), long, err)
	}
	for _, c := range []listCall{{size: maxListed + 2}, {size: searchLimit + 1, onOldNode: searchLimit + 1}} {
		if all, err := hits(t.Context(), c, wanted, maxListed); err == nil {
			t.Errorf("%+v: got %d Tasks, want an error", c, len(all))
		}
	}
}
