package pointers

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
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
		Name:    []string{"SearchPointers", strconv.Itoa(int(search.audience)), string(search.Person), search.custodian, search.typeList()},
		Invalid: reject(400, "invalid", CodeInvalidParameter, paramPage+" must come from a next link", paramPage),
	}
	if search.categories != "" { // other cursors stay valid on nodes of earlier releases
		list.Name = append(list.Name, search.categories)
	}
	from, err := s.env.Pager.Open(ctx, list, search.pageToken)
	if err != nil {
		return fhir.Response{}, err
	}
	bundle, w := fhir.Bundle{KeepEmptyEntry: true}, paging.NewWindow[fhir.Entry](from.Position, search.count, paging.PageBytes)
	err = people.ViewFunc(c.View).Search(ctx, fhir.Number(search.Person), func(r record.Reader, of people.Holder) error {
		c.Redact(pointerRule, of)
		return search.each(r, of.Number, func(p storedPointer) error {
			bundle.Total++
			if w.Wants(p.position()) {
				w.Add(p.position(), len(p.record.Body), fhir.Entry{Resource: slices.Clone(p.record.Body)})
			}
			return nil
		})
	})
	bundle.Entries = w.Items()
	if err == nil && w.More() {
		var token string
		token, err = s.env.Pager.Seal(ctx, list, paging.Cursor{Position: w.Last()})
		bundle.Links = []fhir.Link{{Relation: "next", URL: base + "/DocumentReference?" + search.pageQuery(token).Encode()}}
	}
	return ignored.Warn(fhir.Response{Status: 200, Body: bundle.JSON()}, search.ignored), err
}

// pageQuery returns the parameters that repeat the search from a cursor.
func (s Search) pageQuery(token string) url.Values {
	query := url.Values{paramSubject: {numberSystem + "|" + string(s.Person)}, paramPage: {token},
		paging.CountParameter: {strconv.Itoa(s.count)}}
	if s.custodian != "" {
		query.Set(paramCustodian, odsSystem+"|"+s.custodian)
	}
	if s.types != nil {
		query.Set(paramType, s.typeList())
	}
	if s.categories != "" {
		query.Set(paramCategory, s.categories)
	}
	return query
}

// section returns the record search's section. Pointers that are too large for one response are read one at a time.
func (s *consumer) section(kind service.RecordKind) service.Section {
	section := kind.Section("pointers")
	readAtOnce := section.Read
	section.Read = func(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, found func(service.Text) error) error {
		err := readAtOnce(ctx, c, r, n, found)
		if rejection, ok := errors.AsType[*RequestError](err); !ok || rejection.Issues[0].Type != "too-costly" {
			return err
		}
		q, err := s.requester(ctx, c)
		if err != nil {
			return err
		}
		return people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, of people.Holder) error {
			return searchAll(n, q).each(r, of.Number, func(p storedPointer) error { return found(service.TextOf(p.record.Body)) })
		})
	}
	return section
}

// each visits the matching pointers under one NHS number.
func (s Search) each(r record.Reader, under fhir.Number, visit func(storedPointer) error) error {
	return s.eachOf(s.wanted().scan(r, record.Subject(under)), visit)
}

// eachOf visits the matching pointers among some records.
func (s Search) eachOf(records iter.Seq2[record.Record, error], visit func(storedPointer) error) error {
	for rec, err := range records {
		if err != nil {
			return err
		}
		a, err := decodeAttributes(rec.Attributes)
		if p := (storedPointer{a, rec}); err == nil && s.matches(p) {
			err = visit(p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
