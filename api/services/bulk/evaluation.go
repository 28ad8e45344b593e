package bulk

import (
	"cmp"
	"context"
	"hash/fnv"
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
	"vertebra/cluster/versions"
	"vertebra/storage/record"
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
	// Noisy means that the report's counts get noise. It requires cluster version 45, because the tally is then longer.
	Noisy bool `json:"noisy,omitempty"`
}

// The noise derives from IDs of the domain under these names. They are no resource types, so no export has those IDs.
const noiseMemberType, noiseSecretType = "audit member", "audit noise"

// memberHash returns the keyed hash by which a patient contributes to the noise of a report.
func memberHash(domain Pseudonyms, n fhir.Number) uint64 {
	hash := fnv.New64a()
	hash.Write([]byte(domain.ID(noiseMemberType, string(n))))
	return hash.Sum64()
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

// evaluationParameters returns the parameters of $evaluate-measure, from the query and from the body of a POST. It also
// returns that body.
func (c call) evaluationParameters() (url.Values, []byte, error) {
	query, err := url.ParseQuery(c.Request().RawQuery())
	if err != nil {
		return nil, nil, invalid("The query has a semicolon or a malformed percent sign")
	}
	if c.Request().Method() != "POST" {
		return query, nil, nil
	}
	body, raw, err := c.resource("Parameters")
	if err != nil {
		return nil, nil, err
	}
	if list := body.Get("parameter"); list != nil && list.Kind != fhir.KindArray {
		return nil, nil, invalid("Parameters.parameter must be a list")
	}
	for _, p := range body.Get("parameter").List() {
		name := p.Get("name").Str()
		value := cmp.Or(p.Get("valueDate"), p.Get("valueString"), p.Get("valueCode"), p.Get("valueCanonical"), p.Get("valueUri"))
		if value.Str() == "" {
			return nil, nil, invalid("The parameter '%s' must have a valueDate, valueString or valueCode", quoted(name))
		}
		query.Add(name, value.Str())
	}
	return query, raw, nil
}

// measureToEvaluate returns the Measure in the request's path, or else the one with the given canonical URL.
func (s *server) measureToEvaluate(ctx context.Context, c call, canonical []string) (m storedMeasure, err error) {
	inPath := len(c.Request().Arguments()) > 0
	switch {
	case inPath && canonical != nil:
		return m, unsupported("The parameter 'measure' is not supported: the path names the Measure")
	case inPath:
		return measures.requested(ctx, s.env.Store, c)
	case len(canonical) != 1 || canonical[0] == "":
		return m, invalid("The parameter measure must be given once, with the url of a Measure")
	}
	err = s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		m, err = measures.newest(r, c.caller.Application, func(m storedMeasure) bool { return c.canonical(m) == canonical[0] })
		return err
	})
	return m, err
}

// canonical returns the url of a Measure, which defaults to its address.
func (c call) canonical(m storedMeasure) string {
	return cmp.Or(fhir.StringField([]byte(m.Resource), "url"), c.measuresURL()+"/"+m.ID)
}

// parseEvaluation parses the parameters of $evaluate-measure, apart from the Measure.
func parseEvaluation(query url.Values) (p measure.Period, err error) {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case name == "measure":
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
	query, body, err := c.evaluationParameters()
	if err != nil {
		return err
	}
	period, err := parseEvaluation(query)
	if err != nil {
		return err
	}
	m, err := s.measureToEvaluate(ctx, c, query["measure"])
	if err != nil {
		return err
	}
	// A domain that is created on first use must be in the snapshot.
	if _, err := s.config.Domain(ctx, s.env, domain, nil); err != nil {
		return err
	}
	e := &evaluation{Measure: m.ID, URL: c.canonical(m), Groups: m.Groups, Period: period}
	// The sandbox's patients are synthetic, and developers check its reports against counts that they know.
	e.Noisy = !s.env.Sandbox && s.env.Supports(versions.Release11)
	return s.begin(ctx, c, body, order{Domain: domain, Purpose: auditPurpose, Types: e.types(), Evaluation: e}, m.ID)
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
	if o.Evaluation.Noisy {
		domain, err := s.config.Domain(ctx, s.env, o.Domain, nil)
		if err != nil {
			return err
		}
		report.Secret = []byte(domain.ID(noiseSecretType, ""))
	}
	// A national report takes longer than the request's timeout. A write fails if the client disconnects or stalls.
	out := &pacedWriter{ctx: context.WithoutCancel(ctx), call: c, scheduler: s.env.Scheduler, since: time.Now()}
	j.setExpires(c)
	return out.send(fhirJSON, 0, report.Write)
}
