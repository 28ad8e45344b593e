package proxies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	// patientsQuery finds the patients who have a role with a proxy.
	patientsQuery = "proxies/patients"
	// maxFound limits the roles of a response, and the patients that it reads.
	maxFound = 500
	// maxPatients limits the patients of a proxy that a search with pages can list.
	maxPatients = 25_000

	// The fields of a role's search document. The numbers are stored.
	fieldProxy   index.Field = 1
	fieldPatient index.Field = 2
)

func profile() *index.Profile {
	return &index.Profile{Number: uint8(record.ProxyRoles), Name: "proxies", Composites: []index.Composite{
		{Number: 100 * uint16(record.ProxyRoles), Parts: []index.Part{{Field: fieldProxy}}},
	}}
}

// patientsOf is the index.QueryMaker of patientsQuery. Its argument is one NHS number of the proxy.
func patientsOf(args []byte) (*index.Query, error) {
	proxy := string(args)
	if _, ok := fhir.ParseNumber(proxy); !ok {
		return nil, txn.ErrCorrupt
	}
	return &index.Query{
		Profile: profile(), Limit: maxPatients, Name: patientsQuery, Args: []byte(proxy),
		Any: [][]index.Criterion{{{Fields: []index.Field{fieldProxy}, Op: index.Equal, Values: []string{proxy}}}},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: strings.Clone(d.First(fieldPatient)), Score: 1}, true
		},
	}, nil
}

// match is a role with its two people.
type match struct {
	role
	patient, performer person
}

func checkID(id string) error {
	if !fhir.IsUUID(id) {
		return invalid(422, "INVALID_ID_VALUE", "The ID must be a UUID")
	}
	return nil
}

// locate returns the role with an ID. It returns absent if there is none or its patient's roles are not visible.
func locate(ctx context.Context, view people.ViewFunc, id string, absent error) (m match, err error) {
	if err := checkID(id); err != nil {
		return m, err
	}
	if m, err = findRole(ctx, view, id); err == nil && !m.patient.visible() {
		err = absent
	}
	return m, err
}

// findRole returns the role with an ID even if it is hidden, or the zero match.
func findRole(ctx context.Context, view people.ViewFunc, id string) (m match, err error) {
	name := aliasOf(id)
	err = view(ctx, name.Subject(), func(r record.Reader) error {
		a, found, err := alias.Locate(r, name)
		if found { // the alias is in the patient's slot
			m.role, err = getRole(r, roleTable.Key(a.Person, name.ID))
		}
		return err
	})
	if err == nil && m.consent != nil {
		m.patient, m.performer, err = loadPair(ctx, view, fhir.Number(m.key.Subject), m.proxy())
	}
	return m, err
}

// query holds the parameters of a search. Empty fields match every role.
type query struct {
	patient, proxy     fhir.Number
	statuses, includes []string
}

func parseQuery(p map[string][]string) (q query, err error) {
	if q.patient, err = numberParameter(p, "patient:identifier"); err != nil {
		return q, err
	}
	if q.proxy, err = numberParameter(p, "performer:identifier"); err != nil {
		return q, err
	}
	if q.patient == "" && q.proxy == "" {
		return q, invalid(400, "MISSING_IDENTIFIER_VALUE", "A search needs patient:identifier or performer:identifier")
	}
	q.statuses = params.List(p["status"])
	if slices.ContainsFunc(q.statuses, func(status string) bool { return nextStatuses[status] == nil }) {
		return q, invalid(422, "INVALID_PARAMETER", "The parameter status must list statuses of a role")
	}
	q.includes, err = parseIncludes(p["_include"])
	return q, err
}

// numberParameter returns the NHS number in a parameter, or "" if the parameter is absent.
func numberParameter(p map[string][]string, name string) (fhir.Number, error) {
	if len(p[name]) == 0 {
		return "", nil
	}
	value := strings.Join(p[name], ",") // a repeated parameter is invalid
	if system, number, hasSystem := strings.Cut(value, "|"); hasSystem {
		return parseNumber(system, number, name)
	}
	return parseNumber(people.NumberSystem, value, name)
}

const includePatient, includeProxy = "Consent:patient", "Consent:performer"

func parseIncludes(values []string) ([]string, error) {
	includes := params.List(values)
	if slices.ContainsFunc(includes, func(v string) bool { return v != includePatient && v != includeProxy }) {
		return nil, invalid(422, "INVALID_PARAMETER", "The parameter _include must be "+includePatient+" or "+includeProxy)
	}
	return includes, nil
}

// ReadProxyRole implements vertebrav1.ProxiesServer.
func (s *server) ReadProxyRole(ctx context.Context, r *vertebrav1.ReadProxyRoleRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadProxyRole"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		includes, err := parseIncludes(r.GetInclude())
		if err != nil {
			return fhir.Response{}, err
		}
		absent := invalid(404, "INVALIDATED_RESOURCE", "There is no such proxy role")
		found, err := locate(ctx, c.Store().View, r.GetId(), absent)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.searchset(c.Caller(), fhir.Bundle{}, []match{found}, includes)
	})
}

// SearchProxyRoles implements vertebrav1.ProxiesServer.
func (s *server) SearchProxyRoles(ctx context.Context, r *vertebrav1.SearchProxyRolesRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "SearchProxyRoles"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		q, err := parseQuery(service.Parameters(r))
		if err != nil {
			return fhir.Response{}, err
		}
		store := c.Store()
		if caller := c.Caller(); caller.Mode == access.Patient {
			own, err := people.ViewFunc(store.View).Numbers(ctx, fhir.Number(caller.Patient))
			if err != nil {
				return fhir.Response{}, err
			}
			if !slices.Contains(own, q.patient) && !slices.Contains(own, q.proxy) {
				c.Audit().AddNamedPatients()
				return fhir.Response{}, forbidden("A patient may search only for roles in which they take part")
			}
		}
		list := paging.List{Name: append([]string{op.Name, string(q.patient), string(q.proxy)}, q.statuses...),
			Invalid: invalid(422, "INVALID_PARAMETER", "The parameter _after must come from a next link")}
		page, err := s.env.Pager.Parse(ctx, list, service.Parameters(r), maxFound)
		if err != nil {
			return fhir.Response{}, err
		}
		if page.Position == "" {
			found, err := q.run(ctx, store)
			if err == nil {
				return s.searchset(c.Caller(), fhir.Bundle{}, found, q.includes)
			}
			if !errors.Is(err, errTooManyFound) {
				return fhir.Response{}, err
			}
		}
		if !page.Asked {
			return fhir.Response{}, tooManyFound()
		}
		return s.searchPage(ctx, c, q, page)
	})
}

// run returns the visible roles that match the query.
func (q query) run(ctx context.Context, store service.Store) (found []match, err error) {
	var proxy person
	if q.proxy != "" {
		if proxy, err = loadPerson(ctx, store.View, q.proxy); err != nil {
			return nil, err
		}
	}
	candidates, err := q.candidates(ctx, store, proxy)
	if err != nil {
		return nil, err
	}
	if len(candidates) > maxFound {
		return nil, errTooManyFound
	}
	seen := map[fhir.Number]bool{}
	for _, n := range candidates {
		patient, err := loadPerson(ctx, store.View, n)
		if err != nil {
			return nil, err
		}
		if !patient.visible() || seen[patient.Number] {
			continue
		}
		roles := patient.roles
		seen[patient.Number], patient.roles = true, nil // a match must not retain the other roles
		for _, r := range roles {
			if !q.matches(r, proxy) {
				continue
			}
			if !proxy.has(r.proxy()) {
				if proxy, err = loadPerson(ctx, store.View, r.proxy()); err != nil {
					return nil, err
				}
				proxy.roles = nil
			}
			if found = append(found, match{r, patient, proxy}); len(found) > maxFound {
				return nil, errTooManyFound
			}
		}
	}
	return found, nil
}

// candidates returns the numbers of the patients who may have a matching role, in order.
func (q query) candidates(ctx context.Context, store service.Store, proxy person) (numbers []fhir.Number, err error) {
	if q.patient != "" {
		return []fhir.Number{q.patient}, nil
	}
	for _, n := range proxy.numbers {
		search, err := patientsOf([]byte(n))
		if err != nil {
			return nil, err
		}
		result, err := store.SearchWithin(ctx, 0, search)
		if err != nil {
			return nil, err
		}
		if result.TooMany {
			return nil, tooManyFound()
		}
		for _, m := range result.Matches {
			numbers = append(numbers, fhir.Number(m.Subject))
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

var errTooManyFound = errors.New("proxies: too many roles for one response")

func tooManyFound() error {
	return tooCostly(fmt.Sprintf("There are more than %d roles. Name both the patient and the proxy", maxFound))
}
