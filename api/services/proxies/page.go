package proxies

import (
	"context"
	"math"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
)

// searchPage returns one page of a search that has more than maxFound roles. A role's position is the NHS number under
// which it is stored, and its ID. A page reads at most maxFound patients, so it may be short.
func (s *server) searchPage(ctx context.Context, c service.Call, q query, page paging.Request) (none fhir.Response, err error) {
	store := c.Store()
	var proxy person
	if q.proxy != "" {
		if proxy, err = loadPerson(ctx, store.View, q.proxy); err != nil {
			return none, err
		}
	}
	candidates, err := q.candidates(ctx, store, proxy)
	if err != nil {
		return none, err
	}
	w, last := paging.NewWindow[match](page.Position, page.Count, math.MaxInt), ""
	end := func(n fhir.Number) string { return string(n) + "~" }
	candidates = slices.DeleteFunc(slices.Compact(candidates), func(n fhir.Number) bool {
		return q.patient == "" && end(n) <= page.Position
	})
	for i, n := range candidates {
		if w.More() {
			break
		}
		if i == maxFound {
			last = end(candidates[i-1])
			break
		}
		patient, err := loadPerson(ctx, store.View, n)
		if err != nil {
			return none, err
		}
		roles := patient.roles
		patient.roles = nil // a match must not retain the other roles
		for _, r := range roles {
			if patient.visible() && q.matches(r, proxy) && (q.patient != "" || string(r.key.Subject) == string(n)) {
				w.Add(string(r.key.Subject)+r.id(), 0, match{r, patient, proxy})
			}
		}
	}
	found := w.Items()
	for i := 0; i < len(found) && q.proxy == ""; i++ {
		if found[i].performer, err = loadPerson(ctx, store.View, found[i].proxy()); err != nil {
			return none, err
		}
		found[i].performer.roles = nil
	}
	if w.More() {
		last = w.Last()
	}
	bundle := fhir.Bundle{OmitTotal: true}
	if last != "" {
		if bundle.Links, err = page.NextLink(ctx, s.url("Consent"), paging.Cursor{Position: last}); err != nil {
			return none, err
		}
	}
	return s.searchset(c.Caller(), bundle, found, q.includes)
}

// matches reports whether the query selects one of a patient's roles. proxy is the person that the query names, if any.
func (q query) matches(r role, proxy person) bool {
	if q.proxy != "" && proxy.Restrictions.OfFormerIdentity() {
		return false // a former identity responds like a number that has no records
	}
	return (q.proxy == "" || proxy.has(r.proxy())) && (len(q.statuses) == 0 || slices.Contains(q.statuses, r.status()))
}
