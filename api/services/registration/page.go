package registration

import (
	"context"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const (
	// walkLifetime is how long a node keeps the result of a search for the following pages.
	walkLifetime = time.Minute
	// maxKeptHits limits the hits of all walks, at about 120 bytes each.
	maxKeptHits = 250_000
)

// walks keeps the hits of long work lists while clients page through them, because the index can only be searched for a
// whole list. A walk starts with its first page, and its cursors carry its ID. Any search since then has every Task that
// stays on the list, and each Task is read again before it is shown. The zero value is ready, and safe for concurrent use.
type walks struct {
	mu sync.Mutex
	// all is ordered by age.
	all []walk
}

type walk struct {
	id      string
	expires time.Time
	// The hits of the stretch have no views.
	stretch
}

// find returns the stretch of a walk, or an empty one.
func (w *walks) find(id string, now time.Time) stretch {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = slices.DeleteFunc(w.all, func(one walk) bool { return !now.Before(one.expires) })
	if i := slices.IndexFunc(w.all, func(one walk) bool { return one.id == id }); i >= 0 {
		return w.all[i].stretch
	}
	return stretch{}
}

// keep stores the stretch of a walk, and drops the oldest walks to make room.
func (w *walks) keep(id string, found stretch, now time.Time) {
	kept := found
	kept.hits = make([]hit, len(found.hits))
	for i, h := range found.hits {
		kept.hits[i] = hit{position: h.position, number: h.number}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = slices.DeleteFunc(w.all, func(one walk) bool { return one.id == id })
	w.all = append(w.all, walk{id, now.Add(walkLifetime), kept})
	for i, size := len(w.all)-1, 0; i >= 0; i-- {
		if size += len(w.all[i].hits); size > maxKeptHits {
			w.all = slices.Delete(w.all, 0, i+1)
			break
		}
	}
}

// after returns the hits that follow a position.
func after(all []hit, position string) []hit {
	return all[sort.Search(len(all), func(i int) bool { return all[i].position > position }):]
}

// walkHits returns a stretch of a work list that includes a page, and the ID of the walk. The last page always searches,
// so that it has the newest Tasks.
func (s *server) walkHits(ctx context.Context, c service.Call, wanted selection,
	page paging.Request) (found stretch, id string, err error) {
	found = s.walks.find(page.Note, s.env.Now())
	if found.from <= page.Position && len(after(found.hits, page.Position)) > page.Count {
		return found, page.Note, nil
	}
	if found, err = s.search(ctx, c, wanted, page); err != nil || len(after(found.hits, page.Position)) <= 2*pageSize {
		return found, page.Note, err
	}
	if id = page.Note; id == "" {
		if id, err = service.NewUUID(s.env.Random); err != nil {
			return stretch{}, "", err
		}
	}
	s.walks.keep(id, found, s.env.Now())
	return found, id, nil
}

// search returns a stretch that includes a page. Without a tally, that is the whole list.
func (s *server) search(ctx context.Context, c service.Call, wanted selection, page paging.Request) (stretch, error) {
	limit := maxListed
	if page.Asked {
		limit = listParts * listParts * searchLimit
	}
	found, tallied, err := tallyStretch(ctx, c, wanted, page.Position)
	switch {
	case found.total > limit:
		return stretch{}, tooManyTasks()
	case err != nil:
		return stretch{}, err
	case tallied:
		return found, nil
	}
	all, err := hits(ctx, c, wanted, limit)
	return stretch{total: len(all), hits: all}, err
}

// workList returns one page of an organisation's Tasks.
func (s *server) workList(ctx context.Context, c service.Call, wanted selection,
	query map[string]string) (b fhir.Bundle, err error) {
	if wanted.Organisation != rest.OrganisationOf(c.Caller()) {
		return b, rest.Forbidden("An organisation may read only its own work list")
	}
	list := paging.List{Invalid: rest.BadCursor(), Name: []string{"SearchRegistrationTasks",
		wanted.Role, wanted.Organisation, strings.Join(wanted.Statuses, ","), strings.Join(wanted.Kinds, ",")}}
	page, err := s.env.Pager.Parse(ctx, list, rest.Values(query), pageSize)
	if err != nil {
		return b, err
	}
	found, id, err := s.walkHits(ctx, c, wanted, page)
	if err != nil {
		return b, err
	}
	b.Total = found.total
	all := after(found.hits, page.Position)
	if len(all) > page.Count {
		all = all[:page.Count]
		next := paging.Cursor{Position: all[len(all)-1].position, Note: id}
		if b.Links, err = page.NextLink(ctx, s.tasksURL(), next); err != nil {
			return b, err
		}
	}
	tasks, store := make([]task, len(all)), c.Store()
	err = service.Parallel(ctx, len(all), maxConcurrentReads, func(ctx context.Context, i int) (err error) {
		h := all[i]
		if h.view == nil {
			h.view = store.View
		}
		tasks[i], err = h.read(ctx, wanted)
		return err
	})
	for i, t := range tasks {
		if t.version == 0 {
			b.Total--
			continue
		}
		c.Audit().AddPatient(record.Subject(all[i].number))
		b.Entries = append(b.Entries, s.entry(t))
	}
	return b, err
}
