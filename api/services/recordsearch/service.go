package recordsearch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const prefix = "/record-search/v1"

// The limits of a search.
const (
	maxWords = 10
	// maxBytes limits the total size of the records that are read, unless the client asks for pages.
	maxBytes = 32 << 20
	// maxHits are on a page, each with at most maxPassages of maxPassageBytes bytes.
	maxHits, maxPassages, maxPassageBytes = 200, 3, 1000
)

var (
	errorCodes = fhir.SpineCodes
	// accessPolicy is the access policy. A user's token has no application scopes, so the API's scopes are accepted too.
	accessPolicy = access.Policy{{Operation: "SearchRecord", Worker: access.Open, Scopes: append(access.APIScopes("record-search"), "record:search")}}

	errTooLarge = errors.New("recordsearch: too much to read")
)

// Config holds what the record search needs from the other services.
type Config struct {
	// Records lists the record types of the other services.
	Records service.Catalogue
}

// New returns the record search service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, policy: c.Records.Visibility()}
	var tables activityTables
	for _, t := range c.Records {
		for _, section := range t.Sections {
			s.sections = append(s.sections, Section{section, t.Policy.Rule(section.Operation)})
		}
		if t.Activity {
			tables = append(tables, t.Export)
		}
	}
	slices.SortFunc(tables, func(a, b service.ExportSpec) int { return int(b.Table) - int(a.Table) }) // submitted first
	s.sections = append(s.sections, Section{tables.section(), accessPolicy[0]})
	return service.Module{
		Name: "recordsearch",
		API: service.API{
			Prefix: prefix, ContentTypes: []string{service.PlainJSON},
			Proto: service.Bind[vertebrav1.RecordSearchServer](s,
				vertebrav1.RegisterRecordSearchServer, vertebrav1.RegisterRecordSearchHandlerServer),
		},
		Errors:  service.ErrorFormat{Codes: errorCodes},
		Records: []service.RecordType{{Internal: "a view of the activity tables of other services", Part: tables.recordPart()}},
		Access: service.Access{Policy: accessPolicy, Allow: func(operation string, caller access.Caller) error {
			if !accessPolicy.Rule(operation).Allows(caller) {
				return errorCodes.Forbidden("A record is searched by a healthcare worker with the scope record:search")
			}
			return nil
		}},
	}
}

// Section is a service's section, with the access rule of the operation that reads it.
type Section struct {
	service.Section
	AccessRule access.Rule
}

// Sections lists the sections of the other services. The search adds one for submitted activities.
type Sections []Section

type server struct {
	vertebrav1.UnsafeRecordSearchServer
	env      *service.Env
	sections Sections
	policy   visibility.Policy
}

type (
	result struct {
		Number      fhir.Number      `json:"nhsNumber"`
		Total       int              `json:"total"`
		Hits        []hit            `json:"hits"`
		NotSearched []skippedSection `json:"notSearched"`
		Links       []link           `json:"link,omitempty"`
	}
	link struct {
		Relation string `json:"relation"`
		URL      string `json:"url"`
	}
	hit struct {
		Section  string   `json:"section"`
		Type     string   `json:"resourceType"`
		ID       string   `json:"id,omitempty"`
		Date     string   `json:"date,omitempty"`
		Passages []string `json:"passages"`
		Cautions []string `json:"cautions,omitempty"`
		// order is the place of the hit in the order of reading.
		order int
	}
	skippedSection struct {
		Section string `json:"section"`
		Reason  string `json:"reason"`
	}
)

// SearchRecord implements vertebrav1.RecordSearchServer.
func (s *server) SearchRecord(ctx context.Context, r *vertebrav1.SearchRecordRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "SearchRecord"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, valid := fhir.ReadNumber(r.GetNhsNumber())
		if !valid {
			return fhir.Response{}, errorCodes.InvalidNumber()
		}
		parameters := service.Parameters(r)
		delete(parameters, "nhsNumber")
		content, sections, err := s.parse(parameters)
		if err != nil {
			return fhir.Response{}, err
		}
		list := paging.List{Name: []string{"SearchRecord", string(n), r.GetContent(), r.GetSections()},
			Invalid: errorCodes.BadValue("_after must come from a next link")}
		page, err := s.env.Pager.Parse(ctx, list, parameters, maxHits)
		if err != nil {
			return fhir.Response{}, err
		}
		base := s.env.Server.BaseURL() + prefix + "/Patient/" + string(n)
		return c.ReadPatient(ctx, n, func(r record.Reader, _ access.Caller, n fhir.Number) (fhir.Response, error) {
			found, next, err := s.search(ctx, c, r, n, content, sections, page)
			if err == nil && next != "" {
				var query url.Values
				query, err = page.NextQuery(ctx, paging.Cursor{Position: next})
				found.Links = []link{{"next", base + "?" + query.Encode()}}
			}
			if errors.Is(err, errTooLarge) {
				err = errorCodes.Coded(422, "too-costly", "TOO_MANY_RESULTS", "Too many results", "The records are larger than 32 MiB: name fewer in sections, or send _count")
			}
			if err != nil {
				return fhir.Response{}, err
			}
			return service.JSONResponse(200, found)
		})
	})
}

func (s *server) parse(parameters map[string][]string) (content fhir.Content, sections Sections, err error) {
	query, err := service.Query(parameters, "_content", "sections", "_count", "_after")
	if issue := new(fhir.Issue); errors.As(err, &issue) {
		return nil, nil, errorCodes.BadValue(issue.Expression[0] + " " + issue.Diagnostics)
	}
	if content = fhir.ParseContent(query["_content"]); len(content) == 0 || len(content) > maxWords {
		return nil, nil, errorCodes.BadValue(fmt.Sprintf("_content must have 1 to %d words of letters or digits", maxWords))
	}
	named := strings.Fields(strings.ToLower(strings.ReplaceAll(query["sections"], ",", " ")))
	selects := slices.ContainsFunc(named, func(name string) bool { return name[0] != '-' })
	var known []string
	for _, section := range s.sections {
		known = append(known, section.Name)
		selected := !selects || slices.Contains(named, section.Name)
		if selected && !slices.Contains(named, "-"+section.Name) {
			sections = append(sections, section)
		}
	}
	isUnknown := func(name string) bool { return !slices.Contains(known, strings.TrimPrefix(name, "-")) }
	if slices.ContainsFunc(named, isUnknown) {
		return nil, nil, errorCodes.BadValue("sections must be some of " + strings.Join(known, ", "))
	}
	return content, sections, nil
}

// search searches some sections of the patient with NHS number n. r is a view of the patient's shard.
// If more hits follow the page, next is the position of its last.
func (s *server) search(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, content fhir.Content,
	sections Sections, page paging.Request) (found result, next string, err error) {
	found = result{Number: n, NotSearched: []skippedSection{}}
	holder, err := people.HolderOf(r, n)
	switch {
	case err != nil:
		return found, "", err
	case holder.Into != "":
		return found, "", &people.SupersededError{By: holder.Into}
	case !holder.Known || holder.Invalidated:
		return found, "", errorCodes.NotFound("No person has this NHS number")
	}
	concealed, read := holder.Restrictions.For(c.Caller()), 0
	if concealed != nil {
		concealed, err = directory.NameCarers(ctx, s.env.Store.Within(directory.NamesAge), concealed)
	}
	if err != nil {
		return found, "", err
	}
	w, repeats := paging.NewWindow[hit](page.Position, page.Count, math.MaxInt), map[string]int{}
	for _, section := range sections {
		match := func(t service.Text, rule visibility.Rule) error {
			if read += len(t.JSON); read > maxBytes && !page.Asked {
				return errTooLarge
			}
			shown, err := rule.Show(visibility.RecordSearch, concealed.WithParties(t.Parties), t.JSON)
			if err != nil || !content.In(shown) {
				return cmp.Or(err, ctx.Err())
			}
			// Sorting as text is chronological, except for nearby times in different zones.
			position := paging.Descending(t.Date) + section.Name + "/" + t.Type + "/" + t.ID
			found.Total++
			repeats[position]++
			if position = fmt.Sprintf("%s/%08x", position, repeats[position]); !w.Wants(position) {
				return nil
			}
			passages := clinical.Passages(content, shown, maxPassages)
			for i, passage := range passages {
				if len(passage) > maxPassageBytes {
					passages[i] = strings.ToValidUTF8(passage[:maxPassageBytes], "") + "..."
				}
			}
			parsed, _ := fhir.ParseJSON(shown) // a record that is too deep to parse is still a hit
			w.Add(position, 0, hit{section.Name, t.Type, t.ID, t.Date, passages, clinical.Cautions(content, parsed), found.Total})
			return nil
		}
		err := s.readVisible(ctx, c, r, n, section, concealed.Security(), match)
		if issue := new(fhir.Issue); errors.As(err, &issue) {
			found.NotSearched = append(found.NotSearched, skippedSection{section.Name, cmp.Or(issue.Diagnostics, issue.Coding.Display, "Refused")})
		} else if err != nil {
			return found, "", err
		}
	}
	found.Hits = w.Items()
	slices.SortFunc(found.Hits, func(a, b hit) int { return cmp.Or(cmp.Compare(b.Date, a.Date), a.order-b.order) })
	if w.More() {
		next = w.Last()
	}
	return found, next, nil
}

// readVisible calls found for each record of a section that its visibility rule lets the caller search. It returns an
// *fhir.Issue if the caller may not search the section, whether or not the patient has such records.
func (s *server) readVisible(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, section Section,
	security people.Security, found func(service.Text, visibility.Rule) error) (err error) {
	rules := map[string]visibility.Rule{}
	var pointedTo visibility.PointerTargets
	for _, resourceType := range section.Types {
		rule := s.policy.Rule(resourceType)
		if !rule.Allows(visibility.RecordSearch, security) {
			continue
		}
		rules[resourceType] = rule
		if rule.NeedsPointer && pointedTo == nil {
			if pointedTo, err = s.pointerTargets(ctx, c, r, n); err != nil {
				return err
			}
		}
	}
	if len(rules) == 0 {
		return errorCodes.Forbidden("The " + section.Name + " of a restricted person are not shown")
	}
	return s.read(ctx, c, r, n, section, func(t service.Text) error {
		rule, visible := rules[t.Type]
		if !visible || rule.NeedsPointer && !pointedTo.Has(t.Type, t.ID) && !t.Parties.HasCarer(c.Caller().Organisation) {
			return nil
		}
		return found(t, rule)
	})
}

// read calls found for each record of a section, if the caller may use the operation that reads such records.
func (s *server) read(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, section Section, found func(service.Text) error) error {
	lacksScope := s.env.Server.Strict() && !section.AccessRule.CoversAPI(c.Caller())
	if lacksScope || !section.AccessRule.Allows(c.Caller()) {
		return errorCodes.Forbidden("The caller's token or role is not for these records")
	}
	return section.Read(ctx, c, r, n, found)
}
