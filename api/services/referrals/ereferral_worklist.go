package referrals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

// The worklists. The first is the provider's, and the others are the referrer's.
const (
	listForReview       = "REFERRALS_FOR_REVIEW"
	listAwaitingBooking = "AWAITING_BOOKING"
	listRejected        = "REJECTED_TRIAGE_RESPONSE"
	listReturned        = "ASSESSMENT_RETURNED_CANCELLED_DNA"
)

// worklistItems names the extension of each worklist's entries.
var worklistItems = map[string]string{
	listForReview:       "ReferralsforReview",
	listAwaitingBooking: "AwaitingBooking",
	listRejected:        "RejectedTriageResponse",
	listReturned:        "AssessmentReturnedCancelledDna",
}

// The fields of an e-referral's search document. The numbers are stored.
const (
	// fieldList holds the worklist and its organisation.
	fieldList index.Field = 4
	// fieldOrder holds the index of the priority times priorityStep, plus the time of creation in microseconds.
	fieldOrder index.Field = 5
	// fieldRecord holds the ID and the NHS number, separated by a space.
	fieldRecord    index.Field = 6
	fieldService   index.Field = 7
	fieldSpecialty index.Field = 8
)

const (
	worklistQuery    = "referrals/worklist"
	priorityStep     = int64(1e18)
	maxWorklistCount = 5000
	// worklistReaders is the number of entries that are read concurrently.
	worklistReaders = 64
	// worklistEntryBytes is roughly the memory that an entry takes until the response is sent.
	worklistEntryBytes = 8 << 10
)

func orderText(order int64) string { return fmt.Sprintf("%019d", order) }

// worklistEntry returns the search document and postings that put an e-referral on its worklist, if it has one.
func (s state) worklistEntry() (d index.Document, postings []record.Posting) {
	list, owner, services := s.worklist(), s.Sender, s.Choice.Shortlist
	switch list {
	case "":
		return nil, nil
	case listForReview:
		owner, services = s.Receiver, []party{s.Receiver}
	case listRejected:
		services = []party{s.Receiver}
	}
	order := int64(slices.Index(priorities, s.Choice.Priority))*priorityStep + s.Created.UnixMicro()
	d = d.With(fieldList, list+"/"+owner.Organisation).With(fieldOrder, orderText(order)).
		With(fieldRecord, s.ID+" "+s.Number).With(fieldSpecialty, s.Choice.Specialty)
	for _, p := range services {
		d = d.With(fieldService, p.Service)
	}
	for _, p := range openProfile().Postings(d) {
		postings = append(postings, record.Posting(p))
	}
	return d, postings
}

// The codes of the filter specialtyAssignedIndicator.
const specialtyAssigned, specialtyNotAssigned = "ASSIGNED", "NOT_ASSIGNED"

// worklistFilter selects the entries of a worklist. It is the argument of worklistQuery.
type worklistFilter struct {
	List          string   `json:"list"`
	Organisations []string `json:"organisations"`
	Service       string   `json:"service,omitempty"`
	Specialty     string   `json:"specialty,omitempty"`
	// If set, Assigned selects the entries with or without a specialty. A node of an older release ignores it, and
	// readListed then drops the others.
	Assigned string `json:"assigned,omitempty"`
	// Low and High bound fieldOrder.
	Low  int64 `json:"low"`
	High int64 `json:"high"`
}

func (w worklistFilter) accepts(d index.Document) bool {
	list, owner, _ := strings.Cut(d.First(fieldList), "/")
	return list == w.List && slices.Contains(w.Organisations, owner) &&
		(w.Specialty == "" || strings.EqualFold(w.Specialty, d.First(fieldSpecialty))) &&
		(w.Assigned == "" || (w.Assigned == specialtyAssigned) == (d.First(fieldSpecialty) != "")) &&
		(w.Service == "" || slices.Contains(slices.Collect(d.Values(fieldService)), w.Service))
}

// query returns the search for a range of the list. A match is an entry's position: its order, ID and NHS number.
func (w worklistFilter) query(low, high int64) *index.Query {
	w.Low, w.High = low, high
	q := &index.Query{
		Profile: openProfile(), Limit: 2 * maxWorklistCount, Name: worklistQuery, Args: encode(w),
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(fieldOrder) + " " + d.First(fieldRecord), Score: 1}, w.accepts(d)
		},
	}
	for _, code := range w.Organisations {
		q.Any = append(q.Any, []index.Criterion{
			{Fields: []index.Field{fieldList}, Op: index.Equal, Values: []string{w.List + "/" + code}},
			{Fields: []index.Field{fieldOrder}, Op: index.Range, Values: []string{orderText(low), orderText(high)}},
		})
	}
	return q
}

func makeWorklistQuery(args []byte) (*index.Query, error) {
	var w worklistFilter
	if decode(args, &w) != nil || worklistItems[w.List] == "" || len(w.Organisations) == 0 {
		return nil, errors.New("referrals: malformed arguments of a worklist query")
	}
	return w.query(w.Low, w.High), nil
}

// parseWorklist parses the body of $ers.fetchworklist, and checks its query.
func parseWorklist(body []byte, query parameters, as side) (w worklistFilter, err error) {
	var f form
	args := f.arguments(f.body(body, "Parameters"), "listType")
	w.List, w.Specialty = f.code(args, "listType"), f.code(args, "specialty")
	w.Assigned = f.code(args, "specialtyAssignedIndicator")
	if p := f.take(args, "service"); p != nil {
		w.Service = f.service("service", identifierOf(p))
	}
	switch {
	case worklistItems[w.List] == "":
		f.fail(inappropriateValue("listType", "must be one of "+strings.Join(slices.Sorted(maps.Keys(worklistItems)), ", ")))
	case (w.List == listForReview) != (as == receiver):
		f.fail(ersForbidden("The header NHSD-eRS-Business-Function does not suit the listType"))
	case w.Assigned != "" && w.Assigned != specialtyAssigned && w.Assigned != specialtyNotAssigned:
		f.fail(invalidValue("specialtyAssignedIndicator", "must be ASSIGNED or NOT_ASSIGNED"))
	case len(args) > 0:
		f.fail(inappropriateValue(fhir.Truncate(slices.Sorted(maps.Keys(args))[0]), "is not a supported filter"))
	}
	f.count("_count", f.query(query, "_count", "_after")["_count"], 0, maxWorklistCount)
	return w, f.err
}

// FetchWorklist implements vertebrav1.EReferralsServer.
func (s *ersServer) FetchWorklist(ctx context.Context, r *vertebrav1.FetchWorklistRequest) (*httpbody.HttpBody, error) {
	fetch := operation{name: "FetchWorklist", body: service.Body(r.GetBody())}
	return s.serve(ctx, fetch, func(ctx context.Context, c ersCall) (resp fhir.Response, err error) {
		query := service.Parameters(&vertebrav1.FetchWorklistRequest{Count: r.Count, After: r.After, Further: r.Further})
		w, err := parseWorklist(c.body, query, c.as)
		if err == nil {
			err = c.findPredecessors(ctx)
		}
		if err != nil {
			return resp, err
		}
		w.Organisations = c.actsFor
		name := []string{fetch.name, c.organisation, w.List, w.Service, w.Specialty}
		if w.Assigned != "" { // other cursors stay valid on nodes of earlier releases
			name = append(name, w.Assigned)
		}
		page, err := s.env.Pager.Parse(ctx, paging.List{
			Name:    name,
			Invalid: invalidValue("_after", "must come from the Link header of the same worklist"),
		}, query, maxWorklistCount)
		if err != nil {
			return resp, err
		}
		listed, last, err := s.readWorklist(ctx, c, w, page)
		if err != nil {
			return resp, err
		}
		var notes []string
		if last != "" {
			next, err := page.NextLink(ctx, s.url("ReferralRequest/$ers.fetchworklist"), paging.Cursor{Position: last})
			if err != nil {
				return resp, err
			}
			resp.Header = map[string]string{"Link": "<" + next[0].URL + `>; rel="next"`}
			notes = []string{"There are more entries. Repeat the request at the URL in the Link header"}
		}
		resp.Status, resp.Body = 200, s.worklistResource(w.List, listed, notes).JSON()
		return resp, nil
	})
}

// readWorklist returns the referrals on a page. If more follow, last is the position after which they start.
func (s *ersServer) readWorklist(ctx context.Context, c ersCall, w worklistFilter,
	page paging.Request) (listed []state, last string, err error) {
	order, _, _ := strings.Cut(page.Position, " ")
	low, _ := strconv.ParseInt(order, 10, 64) // 0 on the first page
	var failed error
	read := page.Position
	visit := func(matches []index.Match, _ int64) bool {
		matches = slices.DeleteFunc(slices.Clone(matches), func(m index.Match) bool { return m.Subject <= read })
		slices.SortFunc(matches, func(a, b index.Match) int { return cmp.Compare(a.Subject, b.Subject) })
		for len(matches) > 0 && len(listed) < page.Count && failed == nil {
			found := make([]state, min(len(matches), page.Count-len(listed)))
			if failed = s.env.Reserve(ctx, len(found)*worklistEntryBytes); failed == nil {
				failed = service.Parallel(ctx, len(found), worklistReaders, func(ctx context.Context, i int) (err error) {
					found[i], err = c.readListed(ctx, w, matches[i].Subject)
					return err
				})
			}
			read, matches = matches[len(found)-1].Subject, matches[len(found):]
			listed = append(listed, slices.DeleteFunc(found, func(s state) bool { return s.Version == 0 })...)
		}
		if len(matches) > 0 {
			last = read
		}
		return last == "" && failed == nil
	}
	err = service.Sweep(ctx, s.env.Store, 0, low, int64(len(priorities))*priorityStep, w.query, visit)
	return listed, last, cmp.Or(err, failed)
}

// readListed returns the referral at a position, or the zero state if it has left the list or its number is invalid.
func (c ersCall) readListed(ctx context.Context, w worklistFilter, position string) (s state, err error) {
	_, rest, _ := strings.Cut(position, " ")
	id, number, _ := strings.Cut(rest, " ")
	n := fhir.Number(number)
	p, err := people.Resolve(ctx, c.current, c.Caller(), n, func(r record.Reader, h people.Holder) (err error) {
		if h.Number == n {
			s, err = loadState(r, record.Subject(number), id)
		}
		return err
	})
	if errors.Is(err, people.ErrCircle) { // one patient's corrupt links must not block the list
		return state{}, nil
	}
	until := s.Choice.ListedUntil
	if d, _ := s.worklistEntry(); p.Invalidated || !w.accepts(d) || !until.IsZero() && !until.After(c.now) {
		return state{}, err
	}
	return s, err
}

// worklistResource returns a page as a List. As in the national API, the provider's also contains its patients.
func (s *ersServer) worklistResource(list string, listed []state, notes []string) *fhir.Value {
	var entries, patients []*fhir.Value
	contained := map[string]bool{}
	for _, r := range listed {
		subject := identifiedBy(ersPatientSystem, r.Number)
		id := "Patient-" + r.Number
		if list == listForReview {
			subject.SetFirst("reference", fhir.NewString("#"+id))
			if !contained[id] {
				contained[id] = true
				patients = append(patients, fhir.Object("resourceType", "Patient", "id", id, "meta", ersMeta("Patient", 0),
					"identifier", fhir.Array(subject.Get("identifier"))))
			}
		}
		item := ersExtension(worklistItems[list]+"-WorkListItem", "extension", s.worklistDetails(r, subject))
		entries = append(entries, fhir.Object("extension", fhir.Array(item),
			"item", fhir.Object("reference", episode{Referral: r}.reference())))
	}
	resource := ersList("FetchWorklist-List", entries, notes...)
	if patients != nil {
		resource.Set("contained", fhir.Array(patients...))
	}
	return resource
}

func (s *ersServer) worklistDetails(r state, subject *fhir.Value) *fhir.Value {
	const coded = "valueCodeableConcept"
	patient := extension("patient", "valueReference", subject)
	priority := extension("priority", coded, concept(ersCoding("Priority", r.Choice.Priority)))
	if r.worklist() == listForReview {
		return fhir.Array(patient, priority,
			extension("specialty", coded, s.localConcept("SPECIALTY", r.Choice.Specialty)),
			extension("service", "valueReference", identifiedBy(ersServiceSystem, r.Receiver.Service)),
			fhir.Object("url", "appointmentStart", "valueDateTime", r.Choice.Start),
			fhir.Object("url", "referralRequestVersion", "valueInteger", int(r.Version)))
	}
	return fhir.Array(patient, priority,
		fhir.Object("url", "referralCreated", "valueDateTime", timestamp(r.Created)),
		fhir.Object("url", "referralLastUpdated", "valueDateTime", timestamp(r.Changed)),
		extension("status", coded, concept(ersCoding("ReferralState", r.Choice.State))),
		extension("reason", coded, s.reasonOf(r.Choice)))
}
