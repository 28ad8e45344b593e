package audit

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"vertebra/api/framework/paging"
)

// A cursor of the access record has two positions, because a response without pages may have all accesses by others but
// only some of the patient's own. Cursor.Position continues the patient's own accesses, and Cursor.Note the others.

// finished is a position after all accesses.
const finished = "~"

// positionOf returns the position of an access. It sorts as newerFirst does.
func positionOf(r *Record) string {
	return fmt.Sprintf("%s%s\x00%016x", paging.NewestFirst(time.UnixMicro(r.Time)), r.Log, ^r.Number)
}

// latestAfter returns the latest time that an access after a position can have, or limit if that is earlier.
func latestAfter(position string, limit time.Time) time.Time {
	n, err := strconv.ParseUint(position[:min(len(position), 16)], 16, 64)
	if at := time.UnixMicro(int64(math.MaxInt64 - n)); err == nil && at.Before(limit) {
		return at
	}
	return limit
}

// isOwn reports whether a redacted entry is the patient's own access.
func isOwn(r *Record) bool { return r.Patient != "" && r.Mode != modeProxy }

// parsePage returns the requested page, and the parameters without those of paging.
func (s *server) parsePage(ctx context.Context, sent url.Values, patient string) (paging.Request, url.Values, error) {
	list := paging.List{Name: append([]string{"FindAccesses", patient}, slices.Sorted(slices.Values(sent["date"]))...),
		Invalid: errorCodes.BadValue("_after must come from a next link")}
	page, err := s.env.Pager.Parse(ctx, list, sent, MaxResults)
	criteria := maps.Clone(sent)
	criteria.Del(paging.CountParameter)
	criteria.Del(paging.AfterParameter)
	return page, criteria, err
}

// readPage fills an empty view with one page, on which the patient's own accesses count like any other.
func (s *server) readPage(ctx context.Context, v *PersonView, q Query, page paging.Request) error {
	w := paging.NewWindow[Record]("", page.Count, math.MaxInt)
	add := func(r Record, after string) {
		if position := positionOf(&r); position > after {
			w.Add(position, 0, r)
		}
	}
	q.Paged, q.To = true, latestAfter(min(page.Position, page.Note), q.To)
	since, err := s.archive.Newest(ctx, q, v.numbers, func(r *Record) bool {
		if shown, ok := v.redact(*r); ok && isOwn(&shown) {
			add(shown, page.Position)
		} else if ok {
			add(shown, page.Note)
		}
		return !w.EndsBefore(positionOf(r))
	})
	if err != nil {
		return err
	}
	exports, looked, err := s.extracts(ctx, s.env, v.numbers, later(q.From, since), q.To)
	if err != nil {
		return err
	}
	for _, e := range exports {
		add(exportRecord(e, q.Person), page.Position)
	}
	end := finished
	if w.More() {
		end = w.Last()
	}
	if since = later(since, looked); !since.IsZero() {
		end = min(end, paging.NewestFirst(since))
	}
	v.others = slices.DeleteFunc(w.Items(), func(r Record) bool { return positionOf(&r) > end })
	v.partial = end != finished || page.Cursor != paging.Cursor{}
	if end != finished {
		next := paging.Cursor{Position: max(page.Position, end), Note: max(page.Note, end)}
		v.links, err = page.NextLink(ctx, prefix+"/AuditEvent", next)
	}
	return err
}

// linkOmitted adds a link to the patient's own accesses for which a response without pages has no space.
func (v *PersonView) linkOmitted(ctx context.Context, page paging.Request) (err error) {
	v.trim()
	space := MaxResults - len(v.others)
	if space < 0 || len(v.own) <= space {
		return nil
	}
	next := paging.Cursor{Note: finished}
	if space > 0 {
		next.Position = positionOf(&v.own[space-1])
	}
	if !v.since.IsZero() {
		next.Note = paging.NewestFirst(v.since)
	}
	v.links, err = page.NextLink(ctx, prefix+"/AuditEvent", next)
	return err
}
