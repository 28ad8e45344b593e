package bulk

import (
	"context"
	"crypto/sha256"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	includeURL = "http://hl7.org/fhir/uv/bulkdata/StructureDefinition/member-filter"
	excludeURL = "urn:vertebra:member-exclude"
	// The limits of groups.
	maxGroups, maxGroupFilters, maxNameBytes = 1000, 10, 200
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
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
	cohort
}

func groupKey(application, rest string) record.Key {
	sum := sha256.Sum256([]byte(application))
	return record.Key{Subject: record.Subject(record.ControlPrefix + "groups/" + string(sum[:16])), Table: record.Groups, Rest: rest}
}

// nameKey returns the key of the record that maps a group's name to its ID.
func nameKey(application, name string) record.Key {
	sum := sha256.Sum256([]byte(strings.ToLower(strings.TrimSpace(name))))
	return groupKey(application, "name/"+string(sum[:]))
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

// The records of an application's groups. Every change updates the count, which therefore guards the others.
var (
	groups      = txn.Table[group]{ID: record.Groups}
	groupNames  = txn.Table[string]{ID: record.Groups}
	groupCounts = txn.Table[int]{ID: record.Groups}
)

// countGroups adds to an application's number of groups, and enforces maxGroups.
func countGroups(tx *txn.Tx, application string, delta int) error {
	key := groupKey(application, "")
	count, _, err := groupCounts.Get(tx, key)
	if count+delta > maxGroups {
		return errorCodes.Coded(400, "too-costly", "TOO_MANY_RESULTS", "Too many results", "An application has at most 1,000 groups: delete one")
	}
	groupCounts.Put(tx, key, count+delta)
	return err
}

// insertGroup stores a new group. It does nothing if the ID exists, because the request is then a retry.
func insertGroup(tx *txn.Tx, application string, g group) error {
	key, name := groupKey(application, g.ID), nameKey(application, g.Name)
	switch {
	case tx.Version(key) != 0:
		return nil
	case tx.Version(name) != 0:
		return errorCodes.Coded(409, "duplicate", "DUPLICATE", "Duplicate", "The application has a group of this name")
	case g.Name != "":
		groupNames.Put(tx, name, g.ID)
	}
	groups.Put(tx, key, g)
	return countGroups(tx, application, +1)
}

// removeGroup deletes a group and frees its name.
func removeGroup(tx *txn.Tx, application, id string) error {
	g, err := loadGroup(tx, application, id)
	if err != nil {
		return err
	}
	if tx.Delete(groupKey(application, id)); g.Name != "" {
		tx.Delete(nameKey(application, g.Name))
	}
	return countGroups(tx, application, -1)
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
	key := groupKey(c.caller.Application, g.ID)
	err = s.env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) error { return insertGroup(tx, c.caller.Application, g) })
	if err == nil {
		c.Response().SetHeader("Location", c.Request().Origin()+prefix+"/Group/"+g.ID)
		c.Response().Send(201, fhirJSON, g.resource().JSON())
	}
	return err
}

// isID reports whether text has the form of a group or job ID.
func isID(text string) bool { return len(text) == 32 && strings.Trim(text, "0123456789abcdef") == "" }

func loadGroup(r record.Reader, application, id string) (g group, err error) {
	if isID(id) {
		g, _, err = groups.Get(r, groupKey(application, id))
	}
	if err == nil && g.ID == "" {
		err = notFound("group")
	}
	return g, err
}

// groupOf returns the group in the request's path.
func (s *server) groupOf(ctx context.Context, c call) (g group, err error) {
	err = s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		g, err = loadGroup(r, c.caller.Application, c.Request().Arguments()[0])
		return err
	})
	return g, err
}

func (s *server) readGroup(ctx context.Context, c call) error {
	g, err := s.groupOf(ctx, c)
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
		entries = append(entries, fhir.Entry{FullURL: c.Request().Origin() + prefix + "/Group/" + g.ID, Value: g.resource(), Mode: "match"})
	}
	err := s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		if name != "" {
			id, version, err := groupNames.Get(r, nameKey(application, name))
			if err != nil || version == 0 {
				return err
			}
			g, err := loadGroup(r, application, id)
			add(g)
			return err
		}
		for rec, err := range r.Scan(groupKey(application, "").Subject, record.Groups) {
			if err == nil && isID(rec.Key.Rest) {
				var g group
				g, err = loadGroup(r, application, rec.Key.Rest)
				add(group{ID: g.ID, Name: g.Name, cohort: cohort{Include: g.Include, Exclude: g.Exclude}})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		c.Response().Send(200, fhirJSON, fhir.Bundle{Total: len(entries), Entries: entries}.JSON())
	}
	return err
}

func (s *server) deleteGroup(ctx context.Context, c call) error {
	err := s.env.Store.Update(ctx, groupKey(c.caller.Application, "").Subject, func(tx *txn.Tx) error {
		return removeGroup(tx, c.caller.Application, c.Request().Arguments()[0])
	})
	if err == nil {
		c.Response().Send(204, "", nil)
	}
	return err
}
