package paging

import (
	"context"
	"maps"
	"net/url"
	"strconv"

	"vertebra/api/fhir"
)

// The parameters with which a FHIR search asks for a page.
const (
	CountParameter = "_count"
	AfterParameter = "_after"
)

// Request is the page that a FHIR search asks for.
type Request struct {
	// Cursor is zero for the first page.
	Cursor
	// Count is the page size.
	Count int
	// Asked reports whether the client sent either parameter, and can therefore be expected to follow links.
	Asked bool

	pager *Pager
	list  List
	query url.Values
}

// Parse returns the page that the parameters of a search ask for. The page size is maxCount unless the client asks for a
// smaller positive number: FHIR lets a server choose, and many searches have always ignored the parameter.
func (p *Pager) Parse(ctx context.Context, l List, query url.Values, maxCount int) (r Request, err error) {
	r = Request{Count: maxCount, pager: p, list: l, query: query}
	r.Asked = query.Has(CountParameter) || query.Get(AfterParameter) != ""
	if n, err := strconv.Atoi(query.Get(CountParameter)); err == nil && n > 0 {
		r.Count = min(n, maxCount)
	}
	if len(query[AfterParameter]) > 1 {
		return r, l.Invalid
	}
	r.Cursor, err = p.Open(ctx, l, query.Get(AfterParameter))
	return r, err
}

// NextQuery returns the parameters that repeat the search from a cursor.
func (r Request) NextQuery(ctx context.Context, c Cursor) (url.Values, error) {
	text, err := r.pager.Seal(ctx, r.list, c)
	query := url.Values{}
	maps.Copy(query, r.query)
	query.Set(AfterParameter, text)
	return query, err
}

// NextLink returns the link that repeats the search at base from a cursor.
func (r Request) NextLink(ctx context.Context, base string, c Cursor) ([]fhir.Link, error) {
	query, err := r.NextQuery(ctx, c)
	return []fhir.Link{{Relation: "next", URL: base + "?" + query.Encode()}}, err
}
