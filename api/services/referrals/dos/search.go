package dos

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/mirror"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Code is a type or specialty. In a query, an empty System matches any.
type Code struct{ System, Code string }

// AnyOf matches a service that has at least one of the codes.
type AnyOf []Code

func (a AnyOf) matches(codes []Code) bool {
	for _, want := range a {
		for _, has := range codes {
			if want.Code == has.Code && (want.System == "" || sameSystem(want.System, has.System)) {
				return true
			}
		}
	}
	return false
}

// Query selects services. Criteria that are not set match every service.
type Query struct {
	// Every element of Types and Specialties must match. A query without any needs a Provider.
	Types, Specialties []AnyOf
	// Provider is an ODS code.
	Provider string
	// EReferral selects the services that take part in e-referrals.
	EReferral bool
	// Age is in whole years. Born is a birth date, which also serves for limits in months, weeks and days.
	Age  *int
	Born *calendar.Day
	// If set, From orders the matches by distance. If WithinKM is 0, the distance is unlimited, and services without a
	// position come last.
	From     *directory.Position
	WithinKM float64
	OpenAt   *time.Time
	// Capacities lists the acceptable capacities.
	Capacities []string
	// Count is the page size, and After is the Result.Next of the previous page.
	Count int
	After string
}

func (q *Query) hasRadius() bool { return q.From != nil && q.WithinKM > 0 }

// Result is a page of matches, nearest first and then by number.
type Result struct {
	Matches []Match
	// Total counts the matches on all pages.
	Total int
	// Next is empty on the last page. It includes a distance, so a client must only receive it sealed.
	Next string
}

// Match is a service that a search has found.
type Match struct {
	Number, Provider string
	// Resource is the whole HealthcareService. The caller may modify it.
	Resource *fhir.Value
	Capacity string
	// KM is the distance from Query.From. HasDistance reports whether both positions are known.
	KM          float64
	HasDistance bool
}

// Search finds active services of open providers, in data that is at most directory.MaxAge old. env may be that of any
// service.
func Search(ctx context.Context, env *service.Env, q Query) (result Result, err error) {
	err = env.Mirrored(ctx, directory.MaxAge, func(r record.Reader, mirrors mirror.Set) (err error) {
		result, err = newSearch(q, mirrors, env.Now()).run(r)
		return err
	})
	return result, err
}

// readListed returns the service with an ID, or a 404 error if no search would find it.
func readListed(ctx context.Context, env *service.Env, id string) (m Match, err error) {
	err = env.Mirrored(ctx, directory.MaxAge, func(r record.Reader, mirrors mirror.Set) error {
		resource, err := readService(r, id)
		if err != nil {
			return err
		}
		h, ok := newSearch(Query{}, mirrors, env.Now()).match(listingOf(id, resource))
		if !ok {
			return rest.NotFound(resourceType)
		}
		m = Match{Number: h.number, Provider: h.provider, Resource: resource, Capacity: h.capacity}
		return nil
	})
	return m, err
}

// newMirrors declares the mirrors that a search reads.
func newMirrors() map[record.Table]func() mirror.Mirror {
	return map[record.Table]func() mirror.Mirror{
		record.HealthcareServices:     func() mirror.Mirror { return newRegister() },
		record.ServiceCapacities:      func() mirror.Mirror { return &capacities{byID: map[string]capacity{}} },
		record.DirectoryOrganisations: func() mirror.Mirror { return &directory.Closures{} },
	}
}

// search is one run of a query.
type search struct {
	Query
	register   *register
	capacities *capacities
	closures   *directory.Closures
	now        time.Time
	// day is the day of now, and today is the same as a date of the directory.
	day   calendar.Day
	today string
	// origin and moment are derived from From and OpenAt.
	origin point
	moment moment
}

func newSearch(q Query, mirrors mirror.Set, now time.Time) *search {
	s := &search{
		Query: q, now: now, day: calendar.DayOf(now), today: directory.Day(now),
		register:   mirrors[record.HealthcareServices].(*register),
		capacities: mirrors[record.ServiceCapacities].(*capacities),
		closures:   mirrors[record.DirectoryOrganisations].(*directory.Closures),
	}
	if q.From != nil {
		s.origin = pointOf(*q.From)
	}
	if q.OpenAt != nil {
		s.moment = momentOf(*q.OpenAt)
	}
	return s
}

// noDistance sorts after every distance.
const noDistance = math.MaxUint64

// hit is a listing that matches.
type hit struct {
	*listing
	millimetres uint64
	capacity    string
}

// appendPosition appends the hit's place in the results. Shorter numbers come first, so that digits sort numerically.
func (h hit) appendPosition(b []byte) []byte {
	return append(append(binary.BigEndian.AppendUint64(b, h.millimetres), byte(len(h.number))), h.number...)
}

// run selects the page in memory, and then reads its resources. The mirror may be ahead of r, so it checks each
// resource again, and leaves out one that does not belong at its place yet.
func (s *search) run(r record.Reader) (result Result, _ error) {
	page := paging.NewWindow[hit](s.After, s.Count, paging.PageBytes)
	var position []byte
	for _, l := range s.register.candidates(s.Query) {
		if h, ok := s.match(l); ok {
			result.Total++
			if position = h.appendPosition(position[:0]); page.Wants(string(position)) {
				page.Add(string(position), 0, h) // the register's limit on size keeps a page small
			}
		}
	}
	for _, listed := range page.Items() {
		resource, err := readService(r, listed.id)
		if err != nil {
			return Result{}, err
		}
		h, ok := s.match(listingOf(listed.id, resource))
		if !ok || h.millimetres != listed.millimetres {
			result.Total--
			continue
		}
		m := Match{Number: h.number, Provider: h.provider, Resource: resource, Capacity: h.capacity}
		if h.millimetres != noDistance {
			m.KM, m.HasDistance = float64(h.millimetres)/millimetresPerKM, true
		}
		result.Matches = append(result.Matches, m)
	}
	if page.More() {
		result.Next = page.Last()
	}
	return result, nil
}

// match applies the whole query to a listing, which may be nil.
func (s *search) match(l *listing) (hit, bool) {
	h := hit{listing: l, millimetres: noDistance}
	if l != nil && s.From != nil && l.cell != nowhere {
		h.millimetres = s.origin.millimetresTo(l.point)
	}
	switch {
	case l == nil,
		s.hasRadius() && (l.cell == nowhere || float64(h.millimetres) > s.WithinKM*millimetresPerKM),
		!matchAll(s.Types, l.types) || !matchAll(s.Specialties, l.specialties),
		s.Provider != "" && !strings.EqualFold(s.Provider, l.provider),
		s.EReferral && !l.takesEReferrals,
		s.Age != nil && !l.ages.admitsYears(*s.Age),
		s.Born != nil && !l.ages.admits(*s.Born, s.day),
		s.OpenAt != nil && !l.hours.openAt(s.moment),
		s.closures.Closed(l.provider, s.today):
		return hit{}, false
	}
	h.capacity = s.capacities.statusAt(l.id, s.now)
	return h, len(s.Capacities) == 0 || slices.Contains(s.Capacities, h.capacity)
}

func matchAll(criteria []AnyOf, codes []Code) bool {
	return !slices.ContainsFunc(criteria, func(a AnyOf) bool { return !a.matches(codes) })
}
