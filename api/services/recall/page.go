package recall

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// maxConcurrentReads limits the patients that are read concurrently.
const maxConcurrentReads = 16

// hit is an NHS number that has a matching record.
type hit struct {
	// number is the surviving NHS number, and under is the record's subject.
	number, under fhir.Number
	// security is the strictest label along the chain of merges, or 0 if the number is not merged.
	security people.Security
	withheld bool
	// carried means that each matching dose has a copy under the patient's new identity, which the recall finds instead.
	carried bool
}

// recipients groups the hits by patient, in the order of the surviving NHS numbers.
func (s *server) recipients(ctx context.Context, found service.SearchResult, q criteria) (all [][]hit, err error) {
	hits := make([]hit, len(found.Matches))
	var unusual []*hit
	for i, m := range found.Matches {
		n := fhir.Number(m.Subject[1:])
		hits[i] = hit{number: n, under: n, withheld: m.Subject[:1] == matchWithheld}
		if _, numbered := fhir.ParseNumber(string(n)); numbered && m.Subject[:1] != matchListed {
			unusual = append(unusual, &hits[i])
		}
	}
	err = service.Parallel(ctx, len(unusual), maxConcurrentReads, func(ctx context.Context, i int) error {
		h := unusual[i]
		err := h.resolve(ctx, found.View)
		if err != nil || !h.carried {
			return err
		}
		return found.View(ctx, record.Subject(h.under), func(r record.Reader) error {
			return s.eachDose(r, h.under, q, func(g service.Administration) { h.carried = h.carried && !g.Unconfirmed })
		})
	})
	hits = slices.DeleteFunc(hits, func(h hit) bool { return h.carried })
	slices.SortFunc(hits, func(a, b hit) int {
		if a.number != b.number {
			return cmp.Compare(a.number, b.number)
		}
		return cmp.Compare(a.under, b.under)
	})
	for first, i := 0, 1; i <= len(hits); i++ {
		if i == len(hits) || hits[i].number != hits[first].number {
			all, first = append(all, hits[first:i]), i
		}
	}
	return all, err
}

// resolve completes a hit whose NHS number is merged, invalidated or very restricted.
func (h *hit) resolve(ctx context.Context, view people.ViewFunc) error {
	if !h.withheld {
		holder, err := view.Survivor(ctx, h.under)
		if errors.Is(err, people.ErrCircle) {
			h.withheld = true
			return nil
		}
		h.number, h.security = holder.Number, holder.Security
		h.withheld = holder.Invalidated || holder.Security == people.VeryRestricted
		if err != nil || !holder.Invalidated {
			return err
		}
	}
	return view(ctx, record.Subject(h.number), func(r record.Reader) (err error) {
		h.carried, err = people.IsCarriedOver(r, h.number)
		return err
	})
}

func isWithheld(person []hit) bool {
	return slices.ContainsFunc(person, func(h hit) bool { return h.withheld })
}

// recipient is a patient in the response.
type recipient struct {
	Number       fhir.Number `json:"nhsNumber"`
	When         string      `json:"when,omitempty"`
	Code         string      `json:"code,omitempty"`
	Lot          string      `json:"lot,omitempty"`
	Organisation string      `json:"organisation,omitempty"`
	Practice     string      `json:"practice,omitempty"`
	// Removed is the date of the last removal, if all matching products are implants that have been removed.
	Removed string `json:"removed,omitempty"`
	// Withheld marks a patient whom only the back office may see.
	Withheld bool `json:"withheld,omitempty"`
	// Unconfirmed is "some" or "all" if another person may have received those of the matching doses.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// matchingDoses sums up the doses that a recall finds under a patient's numbers.
type matchingDoses struct {
	// shown is the latest confirmed dose, or else the latest.
	shown                  service.Administration
	confirmed, unconfirmed bool
	// removed is the latest removal, and inPlace is set if any product has not been removed.
	removed string
	inPlace bool
}

func (m *matchingDoses) add(g service.Administration) {
	isLatest := !isBefore(timeOf(g), timeOf(m.shown))
	if g.Unconfirmed {
		m.unconfirmed = true
		if isLatest && !m.confirmed {
			m.shown = g
		}
	} else {
		if isLatest || !m.confirmed {
			m.shown = g
		}
		m.confirmed = true
	}
	m.removed = max(m.removed, g.Removed)
	m.inPlace = m.inPlace || g.Removed == ""
}

// describeIn sets the fields of an entry that depend on the doses.
func (m *matchingDoses) describeIn(one *recipient, q criteria) {
	one.When, one.Code, one.Lot, one.Organisation = timeOf(m.shown), q.code, m.shown.Lot, m.shown.Organisation
	if codes := codesOf(m.shown); q.code == "" && len(codes) > 0 {
		one.Code = codes[0]
	}
	one.Code = cmp.Or(m.shown.Device, one.Code)
	if !m.inPlace {
		one.Removed = m.removed
	}
	switch {
	case m.unconfirmed && m.confirmed:
		one.Unconfirmed = "some"
	case m.unconfirmed:
		one.Unconfirmed = "all"
	}
}

// describe returns a patient's entry, with their latest matching dose.
func (s *server) describe(ctx context.Context, look people.ViewFunc, q criteria, person []hit) (recipient, error) {
	one := recipient{Number: person[0].number, Withheld: isWithheld(person)}
	var security people.Security
	var doses matchingDoses
	err := look(ctx, record.Subject(one.Number), func(r record.Reader) error {
		patient, known, err := r.Get(people.Key(one.Number))
		if err != nil {
			return err
		}
		if known {
			// Check the Patient itself, so that disclosure does not depend on the index alone.
			standing, err := people.AccessStatusOf(patient)
			one.Withheld = one.Withheld || err != nil || standing.IsUnusual()
			security, one.Practice = standing.Security, people.CurrentPractice(patient.Body, s.env.Now())
		}
		for _, h := range person {
			security = security.Stricter(h.security)
			err := look.WithView(r, one.Number)(ctx, record.Subject(h.under), func(r record.Reader) error {
				return s.eachDose(r, h.under, q, doses.add)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	doses.describeIn(&one, q)
	if one.Withheld || security.Stricter(people.Unrestricted) != people.Unrestricted {
		one.Organisation, one.Practice = "", ""
	}
	return one, err
}

// eachDose visits the matching doses under an NHS number.
func (s *server) eachDose(r record.Reader, under fhir.Number, q criteria, visit func(service.Administration)) error {
	for _, source := range s.sources {
		for rec, err := range r.Scan(record.Subject(under), source.Table) {
			if err != nil {
				return err
			}
			all := source.Doses(rec)
			for i, g := range all {
				if q.matches(documentOf(all[i : i+1])) {
					visit(g)
				}
			}
		}
	}
	return nil
}

// timeOf returns the time that a response shows for a dose. For a period that is the start, if there is one.
func timeOf(g service.Administration) string { return cmp.Or(g.When, g.Period.Start, g.Period.End) }

func isBefore(a, b string) bool {
	first, _ := calendar.Parse(a) // an invalid date sorts first
	second, _ := calendar.Parse(b)
	return first.Start.Before(second.Start)
}
