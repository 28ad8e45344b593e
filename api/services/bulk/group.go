package bulk

import (
	"context"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/api/services/bulk/measure"
	"vertebra/storage/record"
)

const (
	includeURL, excludeURL = measure.IncludeURL, measure.ExcludeURL
	// maxGroupFilters limits a group's filters of each kind.
	maxGroupFilters = 10
)

// cohort defines the membership of a group.
type cohort struct {
	Include []string `json:"include,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// If set, People limits the members to these patients.
	People []fhir.Number `json:"people,omitempty"`
}

// group is a stored group.
type group struct {
	label
	cohort
}

var groups = collection[group]{
	noun: "group", items: txn.Table[group]{ID: record.Groups},
	limit: 1000, tooMany: "An application has at most 1,000 groups: delete one",
}

func parseGroup(v *fhir.Value) (g group, err error) {
	if g.Name = strings.TrimSpace(v.Get("name").Str()); len(g.Name) > maxNameBytes {
		return g, invalid("Group.name has at most %d bytes", maxNameBytes)
	}
	if kind := v.Get("type").Str(); kind != "person" && kind != "" {
		return g, unsupported("Group.type must be person")
	}
	if v.Get("characteristic") != nil {
		return g, unsupported("Group.characteristic is not supported: use the extension member-filter")
	}
	for _, e := range append(v.Get("modifierExtension").List(), v.Get("extension").List()...) {
		list := map[string]*[]string{includeURL: &g.Include, excludeURL: &g.Exclude}[e.Get("url").Str()]
		expression := e.Get("valueExpression")
		if list == nil && len(g.Include)+len(g.Exclude) < len(v.Get("modifierExtension").List()) {
			return g, unsupported("A modifierExtension must be member-filter or member-exclude")
		} else if list == nil {
			continue
		}
		if expression.Get("language").Str() != "application/x-fhir-query" {
			return g, unsupported("The language of a filter must be application/x-fhir-query")
		}
		if _, err := parseFilter(expression.Get("expression").Str()); err != nil {
			return g, err
		}
		if *list = append(*list, expression.Get("expression").Str()); len(*list) > maxGroupFilters {
			return g, invalid("A group has at most %d of member-filter, and as many of member-exclude", maxGroupFilters)
		}
	}
	for i, member := range v.Get("member").List() {
		n, ok := fhir.ReadNumber(numberOf(member.Get("entity")))
		switch {
		case i == maxPeople:
			return g, invalid("A group names at most %d members", maxPeople)
		case !ok:
			return g, invalid("Group.member[%d].entity.reference is not Patient/ and an NHS number", i)
		}
		if inactive := member.Get("inactive"); inactive == nil || inactive.Text != "true" {
			g.People = append(g.People, n)
		}
	}
	if g.People == nil && (g.Include == nil || v.Get("member").List() != nil) {
		return g, invalid("A group needs a member-filter or an active member")
	}
	return g, nil
}

func (g group) resource() *fhir.Value {
	v := fhir.Object("resourceType", "Group", "id", g.ID, "type", "person", "actual", true)
	filters, members := fhir.Array(), fhir.Array()
	for i, list := range [][]string{g.Include, g.Exclude} {
		for _, text := range list {
			filters.Items = append(filters.Items, fhir.Object("url", []string{includeURL, excludeURL}[i],
				"valueExpression", fhir.Object("language", "application/x-fhir-query", "expression", text)))
		}
	}
	for _, n := range g.People {
		members.Items = append(members.Items, fhir.Object("entity", fhir.Object("reference", "Patient/"+string(n))))
	}
	if g.Name != "" {
		v.Set("name", fhir.NewString(g.Name))
	}
	if len(filters.Items) > 0 {
		v.Set("modifierExtension", filters)
	}
	if len(members.Items) > 0 {
		v.Set("member", members)
	}
	return v
}

func (s *server) createGroup(ctx context.Context, c call) error {
	v, raw, err := c.resource("Group")
	if err != nil {
		return err
	}
	g, err := parseGroup(v)
	if err != nil {
		return err
	}
	if g.ID, err = s.newID(c, raw); err != nil {
		return err
	}
	err = groups.create(ctx, s.env.Store, c, g)
	if err == nil {
		c.Response().SetHeader("Location", c.Request().Origin()+prefix+"/Group/"+g.ID)
		c.Response().Send(201, fhirJSON, g.resource().JSON())
	}
	return err
}

func (s *server) readGroup(ctx context.Context, c call) error {
	g, err := groups.requested(ctx, s.env.Store, c)
	if err == nil {
		c.Response().Send(200, fhirJSON, g.resource().JSON())
	}
	return err
}

// searchGroups finds a group by name. Without a name it lists all groups, omitting their members.
func (s *server) searchGroups(ctx context.Context, c call) error {
	query, application := c.Request().Query(), c.caller.Application
	for name := range query {
		if name != "name" && name != "name:exact" && name != "_format" {
			return unsupported("The parameter '%s' is not supported: groups are found by name", quoted(name))
		}
	}
	name := query.Get("name") + query.Get("name:exact")
	var entries []fhir.Entry
	add := func(g group) {
		if name == "" {
			g.People = nil
		}
		entries = append(entries, fhir.Entry{FullURL: c.Request().Origin() + prefix + "/Group/" + g.ID, Value: g.resource(), Mode: "match"})
	}
	err := s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		return groups.search(r, application, name, add)
	})
	if err == nil {
		c.Response().Send(200, fhirJSON, fhir.Bundle{Total: len(entries), Entries: entries}.JSON())
	}
	return err
}
