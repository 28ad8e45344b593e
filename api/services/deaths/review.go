package deaths

import (
	"context"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const (
	// defaultReviewed and maxReviewed bound the registrations that one page of the review examines.
	defaultReviewed, maxReviewed = 200, 1000
	// maxVersionsReviewed bounds the search for a date of death that a registration replaced.
	maxVersionsReviewed = 100
)

// reviewPage is one page of the review of recorded deaths.
type reviewPage struct {
	// Examined counts the registrations that the page covers, whether or not they are listed.
	Examined int       `json:"examined"`
	Deaths   []finding `json:"deaths"`
	// Next is set while registrations remain, even if this page lists none.
	Next string `json:"next,omitempty"`
}

// finding is a recorded death that the current rules would leave to the back office.
type finding struct {
	Registration string        `json:"registration"`
	Person       fhir.Number   `json:"nhsNumber"`
	Recorded     time.Time     `json:"recorded"`
	Doubts       []explanation `json:"doubts"`
}

// adminCalls returns the calls on the admin port:
//
//	GET /admin/v1/deaths/review?limit=&after=   recorded deaths that the current rules would doubt, oldest first
func (s *server) adminCalls() []service.AdminCall {
	return []service.AdminCall{{Pattern: "GET /admin/v1/deaths/review", Handle: s.review}}
}

// review examines the next page of matched registrations against the records as they are now. It writes nothing but
// the audit entry, which names each person it reads. The page ends early once half of the request's time is used, so
// that a busy cluster returns short pages instead of timing out on the same page again and again.
func (s *server) review(ctx context.Context, parameters url.Values, _ io.Reader) (any, error) {
	query, err := service.Query(parameters, "limit", "after")
	if err != nil {
		return nil, err
	}
	limit, err := service.PageLimit(query["limit"], defaultReviewed, maxReviewed)
	if err != nil {
		return nil, err
	}
	deadline, bounded := ctx.Deadline()
	reserve := time.Until(deadline) / 2
	places, err := selection{status: matched}.sortKeys(ctx, s.env, query["after"], limit+1)
	if err != nil {
		return nil, err
	}
	page := reviewPage{Deaths: []finding{}}
	for batch := range slices.Chunk(places[:min(len(places), limit)], entryConcurrency) {
		findings := make([]finding, len(batch))
		err := service.Parallel(ctx, len(batch), entryConcurrency, func(ctx context.Context, i int) (err error) {
			_, number, _ := strings.Cut(batch[i], "-")
			findings[i], err = s.examine(ctx, registrationKey(number))
			return err
		})
		if err != nil {
			return nil, err
		}
		page.Deaths = append(page.Deaths, slices.DeleteFunc(findings, func(f finding) bool { return f.Doubts == nil })...)
		page.Examined += len(batch)
		if bounded && time.Until(deadline) < reserve {
			break
		}
	}
	if page.Examined < len(places) {
		page.Next = places[page.Examined-1]
	}
	return page, nil
}

// examine applies the current rules to one registration. The finding has no doubts if the registration passes, is no
// longer matched, or was resolved by the back office.
func (s *server) examine(ctx context.Context, key record.Key) (f finding, err error) {
	var g registration
	err = s.env.Store.View(ctx, key.Subject, func(r record.Reader) (err error) {
		g, err = readRegistration(r, key)
		return err
	})
	if err != nil || g.Status != matched || g.Person == "" || g.Way == byHand {
		return f, err
	}
	details, err := g.details()
	if err != nil {
		return f, err
	}
	person, err := s.matcher.Score(ctx, g.Person, details)
	if err != nil || person.Number == "" { // the record was invalidated
		return f, err
	}
	found, err := s.matcher.Match(ctx, details)
	if err != nil {
		return f, err
	}
	doubts, err := s.doubts(ctx, g, details, person)
	if err != nil {
		return f, err
	}
	if found.Person.Number != person.Number {
		doubts = slices.Insert(doubts, 0, doubtNoMatch)
	}
	replaced, err := s.replacedDeath(ctx, g)
	if died, dated := calendar.ParseDay(g.DeathDate); dated && isFarFrom(replaced.Day(), died) && !slices.Contains(doubts, doubtDeathDate) {
		doubts = append(doubts, doubtDeathDate)
	}
	return finding{g.Number, person.Number, g.Recorded.UTC(), explain(doubts, person.Security)}, err
}

// replacedDeath returns what the person's record said just before the registration was recorded, if that version is
// still kept. The registration has overwritten any date of death in it.
func (s *server) replacedDeath(ctx context.Context, g registration) (before people.Death, err error) {
	err = s.env.Store.View(ctx, record.Subject(g.Person), func(r record.Reader) error {
		if l, _, err := links.Get(r, linkKey(g.Person)); err != nil || l.Caused != nil {
			return err // the person was alive until the registration
		}
		seen := 0
		for version, err := range r.History(people.Key(g.Person)) {
			if seen++; err != nil || seen > maxVersionsReviewed {
				return err
			}
			if version.Time < g.Recorded.UnixMicro() {
				before = people.DeathOf(version.Body)
				break
			}
		}
		return nil
	})
	return before, err
}
