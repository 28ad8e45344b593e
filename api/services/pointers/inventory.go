package pointers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	fhirparams "vertebra/api/fhir/params"
	"vertebra/api/framework/access"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

const (
	defaultInventoryCount = 500
	// minRangePatients is the least number of patients for which a range of points is sized.
	minRangePatients = 32
	// rangeStep is the factor by which a range that has too many patients shrinks, and the most by which the next grows.
	rangeStep = 8
	// remoteReads is the number of patients that a page reads at once from other nodes.
	remoteReads = 16
	// backfillWait is how long a node's first requests wait for the backfill, which takes a moment even in a new cluster.
	backfillWait = 3 * time.Second
)

// inventory is a request for one page of a producer's pointers, in the order of point, NHS number and ID.
//
// A page searches a range of points that starts at the cursor, and reads the patients that it finds until it is full.
// The cursor carries the width of the next range, which is estimated from the density of this one.
type inventory struct {
	// filter has the requester and the types.
	filter Search
	count  int
	token  string
	caller access.Caller
}

// inventoryCursor is the place at which an inventory continues. If person is set, that is after the pointer id of that
// patient, and otherwise at the start of the point.
type inventoryCursor struct {
	point, width int
	person       record.Subject
	id           ID
}

func (c inventoryCursor) encode() paging.Cursor {
	return paging.Cursor{Position: fmt.Sprintf("%07x%s%s", c.point, string(c.person), c.id), Note: strconv.Itoa(c.width)}
}

// decodeCursor reverses encode. The cursor was sealed, so it is well formed.
func decodeCursor(sealed paging.Cursor) inventoryCursor {
	const pointBytes, numberBytes = 7, 10
	if sealed.Position == "" {
		return inventoryCursor{width: points}
	}
	point, _ := strconv.ParseInt(sealed.Position[:pointBytes], 16, 0)
	width, _ := strconv.Atoi(sealed.Note)
	c := inventoryCursor{point: int(point), width: width}
	if rest := sealed.Position[pointBytes:]; rest != "" {
		c.person, c.id = record.Subject(rest[:numberBytes]), ID(rest[numberBytes:])
	}
	return c
}

// parseInventory parses the query of an inventory. A parameter that it dropped would make the producer misjudge its
// store, so it rejects any that is unknown or repeated.
func parseInventory(parameters map[string][]string, q Requester) (inventory, error) {
	v := inventory{filter: Search{audience: Producer, requester: q}, count: defaultInventoryCount}
	p := &params{audience: Producer}
	parameters = fhirparams.WithoutFormat(parameters)
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		values := parameters[name]
		switch {
		case name != paramType && name != paramPage && name != paging.CountParameter:
			p.fault(quoted(fhir.NewString(name)), "Extra inputs are not permitted")
		case len(values) != 1:
			p.fault(name, "Input should be given once")
		case name == paramPage:
			v.token = values[0]
		case name == paramType:
			var granted bool
			if v.filter.types, granted = q.parseTypes(values[0]); !granted {
				return inventory{}, p.badType()
			}
		default:
			n, err := strconv.ParseUint(values[0], 10, 32)
			if n == 0 || err != nil && !errors.Is(err, strconv.ErrRange) {
				p.fault(name, "Input should be a positive number")
			}
			v.count = int(min(n, maxPageCount))
		}
		if len(p.issues) > 0 {
			return inventory{}, &RequestError{Issues: p.issues}
		}
	}
	return v, nil
}

// ListOwnPointers implements vertebrav1.PointerProducerServer.
func (s *producer) ListOwnPointers(ctx context.Context, r *vertebrav1.ListOwnPointersRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ListOwnPointers"}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		v, err := parseInventory(service.Parameters(r), q)
		if err != nil {
			return fhir.Response{}, err
		}
		if err := s.awaitInventory(ctx); err != nil {
			return fhir.Response{}, err
		}
		v.caller = c.Caller()
		return s.inventoryPage(ctx, c, v)
	})
}

// awaitInventory fails until every pointer has its posting. An incomplete inventory would make a producer publish
// duplicates.
func (s *producer) awaitInventory(ctx context.Context) error {
	for !s.hasInventory.Load() {
		done, err := s.env.Cluster.Backfilled(ctx, inventoryBackfill)
		if err != nil {
			return err
		}
		if done {
			s.hasInventory.Store(true)
			return nil
		}
		if time.Since(s.firstInventory()) > backfillWait {
			return errBeingIndexed
		}
		if err := service.Pause(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// errBeingIndexed means that some pointers lack their place in the inventory.
var errBeingIndexed = errors.New("pointers: the inventory is not complete")

func beingIndexedMapping() service.ErrorMapping {
	issue := newIssue(503, "transient", CodeBeingIndexed, "The inventory is not complete yet. Please try again later.")
	return service.ErrorMapping{
		Name: "pointers.errBeingIndexed", Is: service.Equals(errBeingIndexed), Retry: 5 * time.Second,
		Issue: func(error) *fhir.Issue { return issue },
	}
}

// inventoryPage returns the page that a request asks for.
func (s *producer) inventoryPage(ctx context.Context, c service.Call, v inventory) (fhir.Response, error) {
	list := paging.List{
		Name:    []string{"ListOwnPointers", v.filter.requester.Organisation(), v.filter.typeList()},
		Invalid: reject(400, "invalid", CodeInvalidParameter, paramPage+" must come from a next link", paramPage),
	}
	sealed, err := s.env.Pager.Open(ctx, list, v.token)
	if err != nil {
		return fhir.Response{}, err
	}
	from := decodeCursor(sealed)
	hinted := prefetch.With(ctx, v.filter.wanted().hint(people.FormerIdentityKey("")))
	found, next, err := v.search(hinted, s.env.Store, from)
	if err != nil {
		return fhir.Response{}, err
	}
	page, full, err := v.read(hinted, found, from)
	if err != nil {
		return fhir.Response{}, err
	}

	bundle := fhir.Bundle{OmitTotal: true, KeepEmptyEntry: true, Entries: make([]fhir.Entry, len(page))}
	for i, p := range page {
		c.Audit().AddPatient(p.Key.Subject)
		bundle.Entries[i].Resource = p.Body
	}
	if full {
		last := page[len(page)-1].Key
		next.point, next.person, next.id = pointOf(last.Subject), last.Subject, ID(last.Rest)
	}
	if next.point < points {
		token, err := s.env.Pager.Seal(ctx, list, next.encode())
		if err != nil {
			return fhir.Response{}, err
		}
		query := url.Values{paramPage: {token}, paging.CountParameter: {strconv.Itoa(v.count)}}
		if v.filter.types != nil {
			query.Set(paramType, v.filter.typeList())
		}
		link := s.env.Server.BaseURL() + producerPrefix + "/DocumentReference/$inventory?" + query.Encode()
		bundle.Links = []fhir.Link{{Relation: "next", URL: link}}
	}
	return fhir.Response{Status: 200, Body: bundle.JSON()}, nil
}

// search finds the patients in a range of points that starts at a cursor, and returns the cursor that follows the range.
func (v inventory) search(ctx context.Context, store service.Store, from inventoryCursor) (service.SearchResult, inventoryCursor, error) {
	// A range is sized for a little more than a page, so that most pages are full.
	wanted := max(v.count+v.count/8, minRangePatients)
	args := inventoryArgs{Producer: v.filter.requester.Organisation(), First: from.point, Limit: 2 * wanted}
	types := v.filter.types
	if types == nil {
		types = v.filter.requester.Types
	}
	for _, kind := range types {
		args.Types = append(args.Types, shortType(kind))
	}
	for width := min(from.width, points-from.point); ; width = max(width/rangeStep, 1) {
		args.Last = args.First + width - 1
		found, err := store.SearchWithin(ctx, 0, args.query())
		switch {
		case err != nil:
			return found, from, err
		case !found.TooMany:
			estimate := int64(width) * int64(wanted) / int64(max(len(found.Matches), wanted/rangeStep))
			return found, inventoryCursor{point: args.Last + 1, width: int(min(max(estimate, 1), points))}, nil
		case width == 1:
			return found, from, reject(400, "too-costly", CodeInvalidParameter, "One patient has too many DocumentReferences to list")
		}
	}
}

// read returns the pointers of the patients that a search has found, after a cursor. It reports whether the page is
// full, and so lacks some of them.
func (v inventory) read(ctx context.Context, found service.SearchResult, from inventoryCursor) (page []record.Record, full bool, _ error) {
	patients := make([]inventoryCursor, 0, len(found.Matches))
	for _, m := range found.Matches {
		p := inventoryCursor{point: pointOf(record.Subject(m.Subject)), person: record.Subject(m.Subject)}
		if p.person == from.person {
			p.id = from.id
		}
		if p.point > from.point || p.person >= from.person {
			patients = append(patients, p)
		}
	}
	slices.SortFunc(patients, func(a, b inventoryCursor) int {
		return cmp.Or(cmp.Compare(a.point, b.point), cmp.Compare(a.person, b.person))
	})

	atOnce, size := 1, 0
	if found.Remote {
		atOnce = remoteReads
	}
	for some := range slices.Chunk(patients, atOnce) {
		lists := make([][]record.Record, len(some))
		readOne := func(ctx context.Context, i int) (err error) {
			lists[i], err = v.pointersOf(ctx, found, some[i], v.count-len(page))
			return err
		}
		var err error
		if found.Remote {
			err = service.Parallel(ctx, len(some), atOnce, readOne)
		} else {
			err = readOne(ctx, 0)
		}
		if err != nil {
			return nil, false, err
		}
		for _, p := range slices.Concat(lists...) {
			size += len(p.Body)
			if len(page) == v.count || size > paging.PageBytes {
				return page, true, nil
			}
			page = append(page, p)
		}
	}
	return page, false, nil
}

// scan yields at least the producer's pointers of one patient, from a cursor. They lie side by side, because their IDs
// begin with the producer. Another node has already sent those that the hint selects, which saves a round trip.
func (v inventory) scan(r record.Reader, from inventoryCursor, remote bool) iter.Seq2[record.Record, error] {
	if remote {
		return v.filter.wanted().scan(r, from.person)
	}
	prefix := v.filter.requester.Organisation() + "-"
	return func(yield func(record.Record, error) bool) {
		for rec, err := range r.ScanFrom(from.person, record.Pointers, max(prefix, string(from.id))) {
			isPastOwn := err == nil && !strings.HasPrefix(rec.Key.Rest, prefix)
			if isPastOwn || !yield(rec, err) {
				return
			}
		}
	}
}

// errEnough ends a scan that has found more than a page can hold.
var errEnough = errors.New("pointers: the page is full")

// pointersOf returns a patient's pointers after a cursor, as the producer's read shows them. It stops when it has more
// than room of them, or more than fit on a page.
func (v inventory) pointersOf(ctx context.Context, found service.SearchResult, after inventoryCursor, room int) (list []record.Record, _ error) {
	view, n := found.View, fhir.Number(after.person)
	err := view(ctx, after.person, func(r record.Reader) error {
		holder, err := view.WithView(r, n).Survivor(ctx, n)
		if errors.Is(err, people.ErrCircle) { // such numbers count as invalidated
			holder.Restrictions = people.NumberOnly()
		} else if err != nil {
			return err
		}
		if holder.Restrictions.OfFormerIdentity() {
			return nil
		}
		// A copy for a new identity keeps its original's time of creation, which would lead the producer to it.
		link, _, err := r.Get(people.FormerIdentityKey(n))
		if err != nil {
			return err
		}
		hidden, size := holder.Restrictions.For(v.caller), 0
		return v.filter.eachOf(v.scan(r, after, found.Remote), func(p storedPointer) error {
			isCopy := link.Version != 0 && p.created.UnixMicro() <= link.Time
			if isCopy || p.record.Key.Rest <= string(after.id) {
				return nil
			}
			body, err := pointerRule.Show(visibility.Read, hidden, slices.Clone(p.record.Body))
			if err != nil {
				return err
			}
			list = append(list, record.Record{Key: pointerKey(after.person, ID(strings.Clone(p.record.Key.Rest))), Body: body})
			size += len(body)
			if len(list) > room || size > paging.PageBytes {
				return errEnough
			}
			return nil
		})
	})
	if errors.Is(err, errEnough) {
		return list, nil
	}
	return list, err
}
