package quality

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/background"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
)

// These identify the backfills that give every patient a state, and that complete the back office's list. They are
// persisted and must not change.
const backfillName, listBackfillName = "quality", "duplicate-list"

// Config configures the service.
type Config struct {
	// Index searches for patients.
	Index matching.Index
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, matcher: matching.Matcher{Store: env.Store, Index: c.Index}}
	return service.Module{
		Name:    "quality",
		Records: recordTypes(),
		API: service.API{
			Prefix: "/data-quality/v1", ContentTypes: []string{service.PlainJSON}, Encode: service.ErrorList,
			Proto: service.Bind[vertebrav1.QualityServer](s, vertebrav1.RegisterQualityServer, vertebrav1.RegisterQualityHandlerServer),
		},
		Access: service.Access{Policy: table, Allow: allow},
		Errors: service.ErrorFormat{Codes: errorCodes},
		Storage: service.Storage{
			Queries: map[string]index.QueryMaker{
				queryName: makeQuery, tallyName: makeTally,
				duplicatesQueryName: makeDuplicatesQuery, childrenQueryName: makeChildrenQuery,
			},
			Backfills: []service.Backfill{
				{Name: backfillName, Table: record.Demographics, Update: backfill},
				{Name: "ended-registrations", Table: record.Demographics, Update: backfillLeaves},
				{Name: "ended-contacts", Table: record.Demographics, Update: backfillContacts},
				{Name: "placeholders", Table: record.Demographics, Update: backfillPlaceholders},
				{
					Name: "phonetic-names", Since: versions.Release11,
					Table: record.Demographics, Update: backfillPhoneticNames,
				},
				{Name: "possible-duplicates", Table: record.Quality, Update: backfillDuplicates},
				{Name: "near-matches", Since: versions.Release11, Table: record.Demographics, Update: backfillNearMatches},
				{Name: listBackfillName, Since: versions.Release11, Table: record.Quality, Update: backfillDuplicateList},
			},
		},
		Hooks: service.Hooks{
			OnMutation: onMutation, Tasks: s.tasks(),
			TaskWork: map[record.Table]background.Kind{
				record.Quality:          background.QualityChange,
				record.QualityQueues:    background.Quality,
				record.QualitySummaries: background.QualityCount,
			},
			Queues: []service.Queue{{Table: record.QualityQueues, Subject: queueSubject}},
		},
	}
}

// table is the access policy. Lists and counts are limited to the practice's users and the back office.
var table = access.Policy{
	{Operation: "ReadIssues", Worker: access.Open, Application: access.Open, Privileged: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "ConfirmRecord", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "ReportDuplicate", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "ListIssues", Worker: access.Conditional, APIs: apis},
	{Operation: "SummariseIssues", Worker: access.Conditional, APIs: apis},
}

var (
	apis       = []string{"data-quality"}
	errorCodes = fhir.SpineCodes
)

func allow(operation string, caller access.Caller) error {
	if !table.Rule(operation).Allows(caller) {
		return errorCodes.Forbidden("This kind of caller may not make this call")
	}
	return nil
}

type server struct {
	vertebrav1.UnsafeQualityServer
	env     *service.Env
	matcher matching.Matcher
	// backfilled is set once every person is known to have a state, and listed once the back office's list is complete.
	backfilled, listed atomic.Bool
}

// isBackfilled reports whether a backfill has finished, and remembers that in done.
func (s *server) isBackfilled(ctx context.Context, name string, done *atomic.Bool) (bool, error) {
	if done.Load() {
		return true, nil
	}
	finished, err := s.env.Cluster.Backfilled(ctx, name)
	if err != nil {
		return false, err
	}
	done.Store(finished)
	return finished, nil
}

// authoriseNumber parses the NHS number in a path, and checks that the caller may access it.
func (s *server) authoriseNumber(ctx context.Context, caller access.Caller, text string) (fhir.Number, error) {
	n, valid := fhir.ReadNumber(text)
	if !valid {
		return "", service.BadField("nhsNumber", "must be ten digits with the right check digit")
	}
	switch caller, err := s.env.Store.Within(0).AsOwner(ctx, caller, string(n)); {
	case err != nil:
		return "", err
	case caller.Mode == access.Patient && (caller.Patient != string(n) || !caller.IdentityVerified()):
		return "", errorCodes.Forbidden("A patient may ask about their own record only, with their identity proved")
	}
	return n, nil
}

// liveState is like [currentState], but returns an error for a superseded, invalidated or unknown number.
func liveState(r record.Reader, n fhir.Number) (s state, patient record.Record, err error) {
	holder, err := people.HolderOf(r, n)
	switch {
	case err != nil:
		return s, patient, err
	case holder.Into != "":
		return s, patient, &people.SupersededError{By: holder.Into}
	case !holder.Known || holder.Invalidated:
		return s, patient, errorCodes.NotFound("No person has this NHS number")
	}
	s, patient, err = currentState(r, n)
	s.Restricted = holder.Security != people.Unrestricted
	return s, patient, err
}

// ReadIssues implements vertebrav1.QualityServer.
func (s *server) ReadIssues(ctx context.Context, r *vertebrav1.PersonQualityRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ReadIssues"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, err := s.authoriseNumber(ctx, c.Caller(), r.GetNhsNumber())
		if err != nil {
			return fhir.Response{}, err
		}
		return c.ReadPatient(ctx, n, func(r record.Reader, _ access.Caller, n fhir.Number) (fhir.Response, error) {
			state, _, err := liveState(r, n)
			if err != nil {
				return fhir.Response{}, err
			}
			type found struct {
				Code     string `json:"code"`
				Severity string `json:"severity"`
				Since    string `json:"since"`
				duplicateDetails
			}
			resp := struct {
				Number    fhir.Number `json:"nhsNumber"`
				Practice  string      `json:"practice,omitempty"`
				Confirmed *string     `json:"confirmed"`
				Issues    []found     `json:"issues"`
			}{Number: n, Issues: []found{}}
			if !state.Restricted && !state.Leaves.reachedBy(today(s.env.Now())) {
				resp.Practice = state.Practice
			}
			if state.Confirmed != 0 {
				resp.Confirmed = new(state.Confirmed.String())
			}
			all, since := state.issuesOn(today(s.env.Now()))
			for _, i := range all.sorted() {
				one := found{codes[i], "minor", since[i].String(), state.duplicatesFor(c.Caller(), i)}
				if serious.has(i) {
					one.Severity = "serious"
				}
				resp.Issues = append(resp.Issues, one)
			}
			return service.JSONResponse(200, resp)
		})
	})
}

// ConfirmRecord implements vertebrav1.QualityServer. A second confirmation on one day changes nothing.
func (s *server) ConfirmRecord(ctx context.Context, r *vertebrav1.PersonQualityRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ConfirmRecord", Writes: true}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, err := s.authoriseNumber(ctx, c.Caller(), r.GetNhsNumber())
		if err != nil {
			return fhir.Response{}, err
		}
		request, now, done := c.Request().ResourceID(string(n), nil), s.env.Now(), fhir.Response{Status: 204}
		return c.Write(ctx, record.Subject(n), request, func(tx *txn.Tx) (fhir.Response, error) {
			state, patient, err := liveState(tx, fhir.Number(tx.Subject()))
			if err != nil {
				return fhir.Response{}, err
			}
			state.Confirmed = today(now)
			tx.SetOutcome(request, record.Outcome{Status: 204, Subject: tx.Subject()})
			return done, state.write(tx, now, true, patient.Version)
		}, func(record.Reader, record.Outcome) (fhir.Response, error) { return done, nil })
	})
}

// authorisePractice returns the practice in a query, or "" for all patients, and checks that the caller may access it.
func authorisePractice(caller access.Caller, query map[string]string) (string, error) {
	text, named := query["practice"]
	practice := strings.ToUpper(text)
	switch {
	case named && !isPractice(practice):
		return "", service.BadField("practice", "must be an ODS code")
	case !slices.Contains(caller.Roles, access.BackOfficeRole) && (!named || !strings.EqualFold(practice, caller.Organisation)):
		return "", errorCodes.Forbidden("Only the back office may ask about other people than the own organisation's patients")
	}
	return practice, nil
}

// readConcurrency limits the concurrent reads for a page.
const readConcurrency = 16

// ListIssues implements vertebrav1.QualityServer.
func (s *server) ListIssues(ctx context.Context, r *vertebrav1.ListIssuesRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ListIssues"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		asked, cursor, limit, err := parseList(service.Parameters(r), c.Caller())
		if err != nil {
			return fhir.Response{}, err
		}
		list := paging.List{Name: []string{"ListIssues", asked.practice, strconv.Itoa(int(asked.having))},
			Invalid: service.BadField("after", "must be what an earlier answer had as next")}
		after, err := s.env.Pager.OpenNumber(ctx, list, cursor)
		if err != nil {
			return fhir.Response{}, err
		}
		complete := true
		if asked.practice == "" {
			if !s.env.Supports(versions.Release11) {
				return fhir.Response{}, rest.Error(503, "transient",
					"Duplicates can be listed only by practice until the cluster's upgrade is finalised")
			}
			if complete, err = s.isBackfilled(ctx, listBackfillName, &s.listed); err != nil {
				return fhir.Response{}, err
			}
		}
		var found []index.Match
		asked.on = today(s.env.Now())
		if asked.having != 0 { // 0 if the code and severity contradict each other
			found, err = asked.page(ctx, s.env, after+1, limit+1)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		type listed struct {
			Number string   `json:"nhsNumber"`
			Issues []string `json:"issues"`
		}
		page := struct {
			Practice string   `json:"practice,omitempty"`
			People   []listed `json:"people"`
			Next     string   `json:"next,omitempty"`
			Partial  bool     `json:"partial,omitempty"`
		}{Practice: asked.practice, People: make([]listed, min(len(found), limit)), Partial: !complete}
		if len(found) > limit {
			last, _ := issuesOf(found[limit-1])
			if page.Next, err = s.env.Pager.SealNumber(ctx, list, fhir.Number(last)); err != nil {
				return fhir.Response{}, err
			}
		}
		// Recheck confidentiality on the Patient. The read also adds the patient to the audit entry.
		steps := c.Store()
		err = service.Parallel(ctx, len(page.People), readConcurrency, func(ctx context.Context, i int) error {
			number, has := issuesOf(found[i])
			return steps.View(ctx, record.Subject(number), func(r record.Reader) error {
				holder, err := people.HolderOf(r, fhir.Number(number))
				shown := holder.Security == people.Unrestricted
				if asked.practice == "" { // a merged or invalidated number keeps its reports until its next check
					shown = holder.Into == "" && !holder.Invalidated
				}
				if err == nil && shown {
					page.People[i].Number = number
					for _, one := range has.sorted() {
						page.People[i].Issues = append(page.People[i].Issues, codes[one])
					}
				}
				return err
			})
		})
		if err != nil {
			return fhir.Response{}, err
		}
		page.People = slices.DeleteFunc(page.People, func(l listed) bool { return l.Number == "" })
		return service.JSONResponse(200, page)
	})
}

// parseList parses the parameters of a list. after is the cursor.
func parseList(parameters map[string][]string, caller access.Caller) (asked selection, after string, limit int, err error) {
	query, err := service.Query(parameters, "practice", "code", "severity", "limit", "after")
	if err != nil {
		return asked, "", 0, err
	}
	if query["practice"] == "" && !strings.EqualFold(query["code"], codes[possibleDuplicate]) {
		return asked, "", 0, service.BadField("practice", "is required, unless the code is possible-duplicate")
	}
	if asked.practice, err = authorisePractice(caller, query); err != nil {
		return asked, "", 0, err
	}
	asked.having = everyIssue
	if code := strings.ToLower(query["code"]); code != "" {
		i := slices.Index(codes[:], code)
		if i < 0 {
			return asked, "", 0, service.BadField("code", "must be one of "+strings.Join(codes[:], ", "))
		}
		asked.having = 1 << i
	}
	switch strings.ToLower(query["severity"]) {
	case "":
	case "serious":
		asked.having &= serious
	case "minor":
		asked.having &^= serious
	default:
		return asked, "", 0, service.BadField("severity", "must be serious or minor")
	}
	limit, err = service.PageLimit(query["limit"], 100, 500)
	return asked, query["after"], limit, err
}

// SummariseIssues implements vertebrav1.QualityServer.
func (s *server) SummariseIssues(ctx context.Context, r *vertebrav1.SummariseIssuesRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "SummariseIssues"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		query, err := service.Query(service.Parameters(r), "practice")
		if err != nil {
			return fhir.Response{}, err
		}
		practice, err := authorisePractice(c.Caller(), query)
		if err != nil {
			return fhir.Response{}, err
		}
		var t tally
		if practice == "" {
			t, err = s.count(ctx, false)
		} else if t, err = s.begin(ctx); err == nil {
			err = t.addPractice(ctx, s.env, practice)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		return service.JSONResponse(200, t.summary(practice))
	})
}
