package immunisations

import (
	"bytes"
	"context"
	"net/url"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// The limits of a page. With the fields that an entry adds to its record, they keep it below maxSearchBytes.
const pageCount, pageBytes = 200, maxSearchBytes / 2

// searchPages searches by patient. If the result is too large, a client that asks for pages gets one.
func (s *server) searchPages(ctx context.Context, c service.Call, q query, sent url.Values) (fhir.Response, error) {
	list := paging.List{Invalid: invalid("Search parameter _after must come from a next link."), Name: []string{
		"SearchImmunizations", string(q.person), q.from, q.to, sent.Get("-immunization.target"), sent.Get("target-disease"),
	}}
	page, err := s.env.Pager.Parse(ctx, list, sent, pageCount)
	if err != nil {
		return fhir.Response{}, err
	}
	if page.Position == "" {
		if response, err := s.searchPerson(ctx, c, c.View, q); !page.Asked || !isTooMany(err) {
			return response, err
		}
	}
	w := paging.NewWindow[vaccination](page.Position, page.Count, pageBytes)
	to, err := people.Resolve(ctx, c.View, c.Caller(), q.person, func(r record.Reader, holder people.Holder) error {
		for rec, err := range r.Scan(record.Subject(holder.Number), record.Immunisations) {
			if err != nil {
				return err
			}
			one, err := decodeFiled(r, rec)
			if err != nil {
				return err
			}
			if !q.matches(one) {
				continue
			}
			q.total++
			if position := paging.NewestFirst(one.occurred()) + one.id(); w.Wants(position) {
				one.record.Body = bytes.Clone(one.record.Body) // it outlives the view
				w.Add(position, len(one.record.Body), one)
			}
		}
		return nil
	})
	switch {
	case err != nil:
		return fhir.Response{}, err
	case to.OtherPatient:
		return fhir.Response{}, forbidden()
	case !immunizationRule.Allows(visibility.Read, to.Security), to.Restrictions.OfFormerIdentity():
		q.total = 0
		return s.searchset(q, to, nil)
	case w.More():
		base := s.env.Server.BaseURL() + prefix + "/Immunization"
		if q.next, err = page.NextLink(ctx, base, paging.Cursor{Position: w.Last()}); err != nil {
			return fhir.Response{}, err
		}
	}
	return s.searchset(q, to, w.Items())
}

// matches reports whether a search by patient finds a vaccination.
func (q query) matches(one vaccination) bool {
	day := one.day().String()
	return !one.deleted && q.wants(one.vaccine) && day >= q.from && (q.to == "" || day <= q.to)
}
