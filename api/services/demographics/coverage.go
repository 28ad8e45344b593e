package demographics

import (
	"cmp"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// CoverageNumber returns the NHS number in GET /Coverage, which must be the only parameter.
func CoverageNumber(parameters map[string][]string) (string, error) {
	const name = "subscriber:identifier"
	if values := parameters[name]; len(parameters) == 1 && len(values) == 1 {
		return values[0], nil
	}
	return "", issues.InvalidSearchData("Coverage search request must follow the format /Coverage?subscriber:identifier=NHS_NUMBER")
}

// ReadCoverage returns a patient's European Health Insurance Card (EHIC) data.
//
// As in the public API, coverage that has never been written reports the Patient's version. After the first write it is
// versioned independently.
//
// The errors are those of Read. After a *people.SupersededError, call SurvivorCoverage with the surviving number.
func ReadCoverage(r record.Reader, caller access.Caller, number, links string, now time.Time) (fhir.Response, error) {
	n, err := AuthoriseNumber(OpReadCoverage, caller, number)
	if err != nil {
		return fhir.Response{}, err
	}
	return SurvivorCoverage(r, n, links, now)
}

// SurvivorCoverage is like ReadCoverage, but does not check access.
func SurvivorCoverage(r record.Reader, n fhir.Number, links string, now time.Time) (fhir.Response, error) {
	c, err := coverage(r, n)
	if err != nil {
		return fhir.Response{}, err
	}
	return c.response(200, links, now), nil
}

// coverageVersion is one version of a patient's EHIC data.
type coverageVersion struct {
	number  fhir.Number
	version uint64
	// body is nil if no coverage has been written.
	body []byte
}

func coverageKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.Coverages}
}

func coverage(r record.Reader, n fhir.Number) (coverageVersion, error) {
	owner, _, err := person(r.Get(people.Key(n)))
	if err != nil {
		return coverageVersion{}, err
	}
	rec, found, err := r.Get(coverageKey(n))
	c := coverageVersion{number: n, version: owner.Version}
	if found {
		c.version, c.body = rec.Version, rec.Body
	}
	return c, err
}

// replayCoverage rebuilds the response to the request that wrote rec. The client supplied this data, so the patient's
// current status is not checked.
func replayCoverage(rec record.Record, o record.Outcome, links string, now time.Time) fhir.Response {
	c := coverageVersion{number: fhir.Number(cmp.Or(string(o.Note), string(rec.Key.Subject))), version: rec.Version}
	c.setBody(rec)
	return c.response(int(o.Status), links, now)
}

func (c *coverageVersion) response(status int, links string, now time.Time) fhir.Response {
	set := fhir.Bundle{Timestamp: now, VersionID: c.version}
	if c.body != nil {
		set.Total, set.Entries = 1, []fhir.Entry{{
			FullURL:  links + basePath + "/Coverage?subscriber:identifier=" + string(c.number),
			Resource: c.body,
		}}
	}
	return fhir.Response{Status: status, Version: c.version, Body: set.JSON()}
}

// CoverageRequest is a POST /Coverage.
type CoverageRequest struct {
	Caller access.Caller
	// If set, Survivor is the surviving NHS number of the subscriber.
	Survivor  fhir.Number
	IfMatch   string
	Body      []byte
	Links     string
	Now       time.Time
	RequestID record.RequestID

	// If set, merged is the coverage of a patient with several NHS numbers, as read before the transaction. The
	// write then stays under a merged number, so that an unmerge separates it.
	merged *coverageVersion
}

// CoverageSubscriber validates the body of POST /Coverage and returns the subscriber's NHS number, which determines the
// shard.
func CoverageSubscriber(body []byte) (string, error) {
	resource, err := parseCoverage(body)
	if err != nil {
		return "", err
	}
	return resource.Get("subscriber").Get("identifier").Get("value").Str(), nil
}

// ReplaceCoverage is the transaction of POST /Coverage. After a *people.SupersededError, run it again with req.Retained
// set.
func ReplaceCoverage(tx *txn.Tx, req CoverageRequest) (fhir.Response, error) {
	if err := Allow(OpReplaceCoverage, req.Caller); err != nil {
		return fhir.Response{}, err
	}
	if err := checkIfMatch(req.IfMatch); err != nil {
		return fhir.Response{}, err
	}
	resource, err := parseCoverage(req.Body)
	if err != nil {
		return fhir.Response{}, err
	}
	subscriber := resource.Get("subscriber").Get("identifier").Get("value")
	n, err := AuthoriseNumber(OpReplaceCoverage, req.Caller, subscriber.Str())
	if err != nil {
		return fhir.Response{}, err
	}
	if req.Survivor != "" {
		n = req.Survivor
		subscriber.Text = string(n)
	}
	c, err := coverage(tx, n)
	if req.merged != nil && (err == nil || service.Is[*people.SupersededError](err)) {
		// Concurrent writes under two of the numbers may both succeed. The later one then counts.
		c, err = *req.merged, nil
		c.version = max(c.version, tx.Version(coverageKey(n)))
	}
	if err != nil {
		return fhir.Response{}, err
	}
	if err := checkVersion(req.IfMatch, c.version); err != nil {
		return fhir.Response{}, err
	}
	c.version = tx.NextVersion(coverageKey(n), c.version)
	write := record.Write{Key: coverageKey(n), Version: c.version, KeepHistory: true, Body: storedCoverage(resource).JSON()}
	tx.Put(write)
	outcome := record.Outcome{Status: 201, Version: c.version, Subject: record.Subject(n)}
	if c.number != n {
		outcome.Note = []byte(c.number)
	}
	tx.SetOutcome(req.RequestID, outcome)
	c.setBody(record.Record{Key: write.Key, Body: write.Body})
	return c.response(201, req.Links, req.Now), nil
}

const (
	maxCoverageBytes      = 16 << 10
	maxCoverageCharacters = 25
	maxPayorCharacters    = 30
)

// parseCoverage parses a Coverage and returns its first validation error.
func parseCoverage(body []byte) (*fhir.Value, error) {
	if len(body) > maxCoverageBytes {
		return nil, issues.InvalidValue("<too large>", "Coverage").WithLimit(maxCoverageBytes, "bytes")
	}
	resource, err := fhir.ParseJSON(body)
	if limit := fhir.ExceededLimit(err); limit != 0 {
		return nil, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - the body has "+limit.String())
	}
	if err != nil {
		var syntax *fhir.SyntaxError
		errors.As(err, &syntax)
		return nil, issues.InvalidValue("<not JSON>", cmp.Or(fhir.Truncate(syntax.Path), "Coverage"))
	}
	resource = cleanValue(resource)
	if kind := resource.Get("resourceType"); kind.Str() != "Coverage" {
		return nil, invalidOrMissing(kind, "resourceType")
	}
	if status := resource.Get("status"); status.Str() != "active" {
		return nil, invalidOrMissing(status, "status")
	}
	for _, f := range [...]struct {
		value *fhir.Value
		path  string
		most  int
	}{
		{resource.Get("identifier").At(0).Get("value"), "identifier/0/value", maxCoverageCharacters},
		{resource.Get("subscriber").Get("identifier").Get("value"), "subscriber/identifier/value", maxCoverageCharacters},
		{resource.Get("beneficiary").Get("identifier").Get("value"), "beneficiary/identifier/value", maxCoverageCharacters},
		{resource.Get("payor").At(0).Get("identifier").Get("value"), "payor/0/identifier/value", maxPayorCharacters},
	} {
		if !isCoverageText(f.value.Str(), f.most) {
			return nil, invalidOrMissing(f.value, f.path)
		}
	}
	end := resource.Get("period").Get("end")
	if _, ok := fhir.ParseDay(end.Str()); !ok {
		return nil, invalidOrMissing(end, "period/end")
	}
	return resource, checkCoverageMembers(resource)
}

// checkCoverageMembers rejects unsupported fields and malformed FHIR, because the stored data is sent to other
// countries.
func checkCoverageMembers(resource *fhir.Value) error {
	for _, p := range resource.Properties {
		right := true
		switch p.Name {
		case "resourceType", "status":
		case "subscriber", "beneficiary", "period", "type":
			right = wellFormed(p.Value)
		case "identifier", "payor":
			right = all(p.Value, wellFormed)
		default:
			return issues.AdditionalProperties(fhir.Truncate(p.Name))
		}
		if !right {
			return issues.InvalidValue(pythonValue(p.Value), p.Name)
		}
	}
	return nil
}

// isCoverageText reports whether s is non-empty, within the length limit, and has only characters that EHIC fields
// allow.
func isCoverageText(s string, most int) bool {
	for i := range len(s) {
		switch c := s[i]; {
		case c >= '0' && c <= '9', c >= 'A' && c <= 'Z', c >= 'a' && c <= 'z':
		case c == '-', c == ',', c == '/', c == ':', c == '\'', c == '.', c == ' ':
		default:
			return false
		}
	}
	return s != "" && len(s) <= most
}
