package bulk

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/services/bulk/measure"
)

// auditPurpose is the purpose of the pseudonymised export whose rows a clinical audit sees.
const auditPurpose = "planning"

// evaluation holds the parameters of a clinical audit. It has a copy of the Measure's groups, because the client may
// delete the Measure while the job runs.
type evaluation struct {
	// Measure is the Measure's ID, and URL its canonical URL.
	Measure string          `json:"measure"`
	URL     string          `json:"url"`
	Groups  []measure.Group `json:"groups"`
	Period  measure.Period  `json:"period"`
}

// auditDomain returns the domain of a caller that may use clinical audits. Comparing reports can reveal a patient, so
// the caller must be allowed to export the rows that they count.
func auditDomain(caller access.Caller) (string, error) {
	domains := domainsOf(caller)
	if len(domains) != 1 || domains[0] == "" || !slices.Contains(caller.Scopes, groupScope) {
		return "", errorCodes.Forbidden("Clinical audits require the scope bulk:group, and bulk:export:DOMAIN for one domain")
	}
	if !caller.SMART.CoversType("Measure") {
		return "", errorCodes.Forbidden("Clinical audits with a SMART token require the scope system/*.read")
	}
	return domains[0], nil
}

// parseEvaluation parses the query of $evaluate-measure.
func parseEvaluation(rawQuery string) (p measure.Period, err error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return p, invalid("The query has a semicolon or a malformed percent sign")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case name != "periodStart" && name != "periodEnd" && name != "reportType":
			return p, unsupported("The parameter '%s' is not supported: use periodStart, periodEnd and reportType", quoted(name))
		case len(query[name]) > 1:
			return p, invalid("The parameter %s is repeated", name)
		case name == "reportType" && !strings.EqualFold(strings.TrimSpace(query.Get(name)), "population"):
			return p, unsupported("reportType must be population")
		}
	}
	return measure.ParsePeriod(query.Get("periodStart"), query.Get("periodEnd"))
}

// evaluateMeasure handles the kick-off request of $evaluate-measure.
func (s *server) evaluateMeasure(ctx context.Context, c call) error {
	domain, err := auditDomain(c.caller)
	if err != nil {
		return err
	}
	period, err := parseEvaluation(c.Request().RawQuery())
	if err != nil {
		return err
	}
	m, err := measures.requested(ctx, s.env.Store, c)
	if err != nil {
		return err
	}
	// A domain that is created on first use must be in the snapshot.
	if _, err := s.config.Domain(ctx, s.env, domain, nil); err != nil {
		return err
	}
	canonical := cmp.Or(fhir.StringField([]byte(m.Resource), "url"), c.measuresURL()+"/"+m.ID)
	e := &evaluation{Measure: m.ID, URL: canonical, Groups: m.Groups, Period: period}
	return s.begin(ctx, c, nil, order{Domain: domain, Purpose: auditPurpose, Types: e.types(), Evaluation: e}, m.ID)
}

// filters returns the distinct filters of all populations.
func (e *evaluation) filters() (all []string) {
	for _, g := range e.Groups {
		for _, criteria := range g.Populations {
			all = append(append(all, criteria.Include...), criteria.Exclude...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// types returns the resource types that the audit reads.
func (e *evaluation) types() []string {
	types := map[string]bool{"Patient": true}
	for _, text := range e.filters() {
		f, _ := parseFilter(text) // it was parsed before it was stored
		types[f.resourceType] = true
	}
	return slices.Sorted(maps.Keys(types))
}

// readTally returns the counts that a job has committed.
func (e *evaluation) readTally(ctx context.Context, view people.ViewFunc, j jobState) (*measure.Tally, error) {
	lines, err := zstd.NewReader(&pieceReader{ctx: ctx, view: view, segments: j.Tally}, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer lines.Close()
	return measure.ReadTally(lines, e.Groups)
}

// sendReport streams the report of a completed audit.
func (s *server) sendReport(ctx context.Context, c call, j jobState, o order) error {
	done, err := c.Download()
	if err != nil {
		return err
	}
	defer done()
	tally, err := o.Evaluation.readTally(ctx, s.env.Store.View, j)
	if err != nil {
		return err
	}
	c.Audit().SetReason("report of " + o.auditReason(j.ID))
	report := measure.Report{ID: j.ID, Measure: o.Evaluation.URL, Date: j.Began, Period: o.Evaluation.Period, Tally: tally}
	// A national report takes longer than the request's timeout. A write fails if the client disconnects or stalls.
	out := &pacedWriter{ctx: context.WithoutCancel(ctx), call: c, scheduler: s.env.Scheduler, since: time.Now()}
	j.setExpires(c)
	return out.send(fhirJSON, 0, report.Write)
}
