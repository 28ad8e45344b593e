package pointers

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// maxPageCount limits the pointers on a page.
const maxPageCount = 1000

// position returns the place of a pointer in the order of Search.Response.
func (p storedPointer) position() string {
	return fmt.Sprintf("%s\x00%s\x00%s%s", p.category, p.kind, paging.Descending(paging.NewestFirst(p.created)), p.record.Key.Rest)
}

// findPage returns one page of a result that is too large for one response.
func (s server) findPage(ctx context.Context, c service.Call, search Search) (fhir.Response, error) {
	base := s.env.Server.BaseURL() + consumerPrefix
	if search.audience == Producer {
		base = s.env.Server.BaseURL() + producerPrefix
	}
	list := paging.List{
		Name:    []string{"SearchPointers", strconv.Itoa(int(search.audience)), string(search.Person), search.custodian, search.filter},
		Invalid: reject(400, "invalid", CodeInvalidParameter, paramPage+" must come from a next link", paramPage),
	}
	from, err := s.env.Pager.Open(ctx, list, search.pageToken)
	if err != nil {
		return fhir.Response{}, err
	}
	bundle, w := fhir.Bundle{KeepEmptyEntry: true}, paging.NewWindow[fhir.Entry](from.Position, search.count, paging.PageBytes)
	err = people.ViewFunc(c.View).Each(ctx, fhir.Number(search.Person), func(r record.Reader, of people.Holder) error {
		c.Redact(pointerRule, of)
		for rec, err := range r.Scan(record.Subject(of.Number), record.Pointers) {
			if err != nil {
				return err
			}
			a, err := decodeAttributes(rec.Attributes)
			if err != nil {
				return err
			}
			if p := (storedPointer{a, rec}); search.matches(p) {
				if bundle.Total++; w.Wants(p.position()) {
					w.Add(p.position(), len(rec.Body), fhir.Entry{Resource: slices.Clone(rec.Body)})
				}
			}
		}
		return nil
	})
	if bundle.Entries = w.Items(); err == nil && w.More() {
		var token string
		token, err = s.env.Pager.Seal(ctx, list, paging.Cursor{Position: w.Last()})
		bundle.Links = []fhir.Link{{Relation: "next", URL: base + "/DocumentReference?" + search.pageQuery(token).Encode()}}
	}
	return fhir.Response{Status: 200, Body: bundle.JSON()}, err
}

// pageQuery returns the parameters that repeat the search from a cursor.
func (s Search) pageQuery(token string) url.Values {
	query := url.Values{paramSubject: {numberSystem + "|" + string(s.Person)}, paramPage: {token},
		paging.CountParameter: {strconv.Itoa(s.count)}}
	if s.custodian != "" {
		query.Set(paramCustodian, odsSystem+"|"+s.custodian)
	}
	if s.filter != "" {
		query.Set(paramType, s.filter)
	}
	return query
}
