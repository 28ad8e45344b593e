package bulk

import (
	"context"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/txn"
	"vertebra/api/services/bulk/measure"
	"vertebra/storage/record"
)

// storedMeasure is a Measure resource with its parsed groups.
type storedMeasure struct {
	label
	Resource string          `json:"resource"`
	Groups   []measure.Group `json:"groups"`
}

var measures = collection[storedMeasure]{
	noun: "measure", items: txn.Table[storedMeasure]{ID: record.Groups},
	limit: 100, tooMany: "An application has at most 100 measures: delete one",
}

// parseMeasure checks a Measure and gives it an ID.
func parseMeasure(v *fhir.Value, id string) (m storedMeasure, err error) {
	m.ID, m.Name = id, strings.TrimSpace(v.Get("name").Str())
	if len(m.Name) > maxNameBytes {
		return m, invalid("Measure.name has at most %d bytes", maxNameBytes)
	}
	v.Set("id", fhir.NewString(id))
	m.Groups, err = measure.Parse(v, func(text string) error {
		f, err := parseFilter(text)
		if name := f.tooFine(auditPurpose); err == nil && name != "" {
			return errorCodes.Forbidden("The filter " + name + " asks for more than a pseudonymised export contains")
		}
		return err
	})
	m.Resource = string(v.JSON())
	return m, err
}

func (c call) measuresURL() string { return c.Request().Origin() + prefix + "/Measure" }

func (s *server) createMeasure(ctx context.Context, c call) error {
	v, raw, err := c.limitedResource("Measure", 64<<10, "64 KiB")
	if err != nil {
		return err
	}
	id, err := s.newID(c, raw)
	if err != nil {
		return err
	}
	m, err := parseMeasure(v, id)
	if err != nil {
		return err
	}
	if err := measures.create(ctx, s.env.Store, c, m); err != nil {
		return err
	}
	c.Response().SetHeader("Location", c.measuresURL()+"/"+id)
	c.Response().Send(201, fhirJSON, []byte(m.Resource))
	return nil
}

func (s *server) readMeasure(ctx context.Context, c call) error {
	m, err := measures.requested(ctx, s.env.Store, c)
	if err == nil {
		c.Response().Send(200, fhirJSON, []byte(m.Resource))
	}
	return err
}

// searchMeasures finds a Measure by name. Without a name it lists all, in pages.
func (s *server) searchMeasures(ctx context.Context, c call) error {
	query, application := c.Request().Query(), c.caller.Application
	for name := range query {
		switch name {
		case "name", "name:exact", "_format", paging.CountParameter, paging.AfterParameter:
		default:
			return unsupported("The parameter '%s' is not supported: measures are found by name", quoted(name))
		}
	}
	name := query.Get("name") + query.Get("name:exact")
	list := paging.List{
		Name:    []string{"SearchMeasures", application, name},
		Invalid: invalid("The parameter _after must come from a next link"),
	}
	page, err := s.env.Pager.Parse(ctx, list, query, measures.limit)
	if err != nil {
		return err
	}
	var bundle fhir.Bundle
	window := paging.NewWindow[fhir.Entry](page.Position, page.Count, paging.PageBytes)
	err = s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		bundle.Total = 0
		return measures.search(r, application, name, func(m storedMeasure) {
			entry := fhir.Entry{FullURL: c.measuresURL() + "/" + m.ID, Resource: []byte(m.Resource), Mode: "match"}
			window.Add(m.ID, len(m.Resource), entry)
			bundle.Total++
		})
	})
	if err == nil && window.More() {
		bundle.Links, err = page.NextLink(ctx, c.measuresURL(), paging.Cursor{Position: window.Last()})
	}
	if err != nil {
		return err
	}
	bundle.Entries = window.Items()
	c.Response().Send(200, fhirJSON, bundle.JSON())
	return nil
}
