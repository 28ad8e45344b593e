package recordview

import (
	"net/http"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// duplicatesPerPage is the number of patients on one page of a list. Each needs at least three more requests.
const duplicatesPerPage = "20"

// duplicatesPage is the body of the page "duplicates". If it has neither Practice nor Number, it covers all patients.
type duplicatesPage struct {
	Practice, Number string
	Pairs            []candidatePair
	// Incomplete is set if a patient's duplicates could not be read, and Partial while the API is building its list.
	Incomplete, Partial bool
	// Unknown is set if the directory does not list the practice.
	Unknown bool
	Next    string
	Calls   []web.Response
}

// candidatePair is a patient and the number of a possible duplicate.
type candidatePair struct {
	// Patient is empty if it could not be read.
	Patient            web.Patient
	Number, Other, URL string
	Reports            []duplicateReport
}

// duplicateReport says which organisation has reported a pair, when and why.
type duplicateReport struct{ Organisation, Date, Reason string }

// duplicateIssue is the path of the issue possible-duplicate in the response to findIssues.
const duplicateIssue = `issues.#(code=="possible-duplicate")`

// reportsOf returns the reports that name another patient in the response to findIssues.
func reportsOf(issues web.Response, other string) (all []duplicateReport) {
	for _, r := range issues.Get(duplicateIssue + ".reports").Array() {
		if r.Get("nhsNumber").Str == other {
			all = append(all, duplicateReport{r.Get("organisation").Str, r.Get("date").Str, r.Get("reason").Str})
		}
	}
	return all
}

// duplicates lists the possible duplicates of one patient, of a practice's patients, or of all patients.
func (o officeRequest) duplicates() {
	body, first := o.readDuplicates()
	if o.require(first, "The possible duplicates are not available") {
		o.render(http.StatusOK, "duplicates", "Possible duplicates", body)
	}
}

// readDuplicates returns a page of the case's duplicates. That is empty unless the first response is successful.
func (o officeRequest) readDuplicates() (body duplicatesPage, first web.Response) {
	body = duplicatesPage{Practice: o.Practice, Number: o.Number}
	if o.Number != "" {
		first = o.addPairs(&body, o.Number)
		return body, first
	}
	list := o.api().Do(web.Request{Target: "/data-quality/v1/issues" +
		query("practice", o.Practice, "code", "possible-duplicate", "limit", duplicatesPerPage, "after", o.From)})
	if !list.OK() {
		return body, list
	}
	body.Calls, body.Partial = []web.Response{list}, list.Get("partial").Bool()
	numbers := web.Texts(list.Get("people.#.nhsNumber"))
	if len(numbers) == 0 && o.Practice != "" {
		body.Unknown = o.api().Do(findOrganisation(o.Practice)).Status == http.StatusNotFound
	}
	if next := list.Get("next").Str; next != "" {
		body.Next = o.link(duplicatesPath, officeCase{Practice: o.Practice, From: next})
	}
	for _, number := range numbers {
		o.addPairs(&body, number)
	}
	return body, list
}

// addPairs adds a patient's undecided pairs that the page lacks, and returns the response with the patient's issues.
func (o officeRequest) addPairs(body *duplicatesPage, number string) web.Response {
	calls := o.api().DoAll(findIssues(number), readPatient(number))
	issues, read := calls[0], calls[1]
	body.Calls = append(body.Calls, calls...)
	issue := issues.Get(duplicateIssue)
	others := web.Texts(issue.Get("duplicates"))
	body.Incomplete = body.Incomplete || !issues.OK() || issue.Exists() && len(others) == 0
	for _, other := range others {
		pair := candidatePair{Number: issues.Get("nhsNumber").Str, Other: other, Reports: reportsOf(issues, other)}
		reversed := func(p candidatePair) bool { return p.Number == other && p.Other == pair.Number }
		if slices.ContainsFunc(body.Pairs, reversed) {
			continue
		}
		// The list of issues follows a decision only after some seconds.
		if o.previewPair(pair.Number, other).isDecided() {
			continue
		}
		if read.OK() {
			pair.Patient = web.Patient{Result: gjson.ParseBytes(read.Body), Now: o.Now()}
		}
		pair.URL = o.link(pairPath, officeCase{Number: pair.Number, Other: other, Practice: o.Practice})
		body.Pairs = append(body.Pairs, pair)
	}
	return issues
}
