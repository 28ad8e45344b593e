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
	// hits is never modified, and has no views.
	hits []hit
}

// find returns the hits of a walk, or nil.
func (w *walks) find(id string, now time.Time) []hit {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = slices.DeleteFunc(w.all, func(one walk) bool { return !now.Before(one.expires) })
	if i := slices.IndexFunc(w.all, func(one walk) bool { return one.id == id }); i >= 0 {
		return w.all[i].hits
	}
	return nil
}

// keep stores the hits of a walk, and drops the oldest walks to make room.
func (w *walks) keep(id string, found []hit, now time.Time) {
	kept := make([]hit, len(found))
	for i, h := range found {
		kept[i] = hit{position: h.position, number: h.number}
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

// walkHits returns the hits of a work list, and the ID of the walk. The last page always searches, so that it has the
// newest Tasks.
func (s *server) walkHits(ctx context.Context, c service.Call, wanted selection,
	page paging.Request) (all []hit, id string, err error) {
	if all = s.walks.find(page.Note, s.env.Now()); len(after(all, page.Position)) > page.Count {
		return all, page.Note, nil
	}
	limit := maxListed
	if page.Asked {
		limit = listParts * listParts * searchLimit
	}
	if all, err = hits(ctx, c, wanted, limit); err != nil || len(after(all, page.Position)) <= 2*pageSize {
		return all, page.Note, err
	}
	if id = page.Note; id == "" {
		if id, err = service.NewUUID(s.env.Random); err != nil {
			return nil, "", err
		}
	}
	s.walks.keep(id, all, s.env.Now())
	return all, id, nil
}

// workList returns one page of an organisation's Tasks.
func (s *server) workList(ctx context.Context, c service.Call, wanted selection,
	query map[string]string) (b fhir.Bundle, err error) {
	if wanted.Organisation != rest.OrganisationOf(c.Caller()) {
		return b, rest.Forbidden("An organisation may read only its own work list")
	}
	list := paging.List{Plain: positionForm, Invalid: rest.BadCursor(), Name: []string{"SearchRegistrationTasks",
		wanted.Role, wanted.Organisation, strings.Join(wanted.Statuses, ","), strings.Join(wanted.Kinds, ",")}}
	page, err := s.env.Pager.Parse(ctx, list, rest.Values(query), pageSize)
	if err != nil {
		return b, err
	}
	all, id, err := s.walkHits(ctx, c, wanted, page)
	if err != nil {
		return b, err
	}
	b.Total = len(all)
	if all = after(all, page.Position); len(all) > page.Count {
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
