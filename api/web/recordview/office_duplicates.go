package recordview

import (
	"net/http"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// duplicatesPerPage is the number of a practice's patients on one page. Each needs at least three more requests.
const duplicatesPerPage = "20"

// duplicatesPage is the body of the page "duplicates".
type duplicatesPage struct {
	Practice, Number string
	Pairs            []candidatePair
	// Incomplete is set if a patient's duplicates could not be read.
	Incomplete bool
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
}

// duplicates lists the possible duplicates of a practice's patients, or of one patient.
func (o officeRequest) duplicates() {
	const failed = "The possible duplicates are not available"
	body, numbers := duplicatesPage{Practice: o.Practice, Number: o.Number}, []string{o.Number}
	if o.Practice != "" {
		list := o.api().Do(web.Request{Target: "/data-quality/v1/issues" +
			query("practice", o.Practice, "code", "possible-duplicate", "limit", duplicatesPerPage, "after", o.From)})
		if !o.require(list, failed) {
			return
		}
		body.Calls, numbers = []web.Response{list}, web.Texts(list.Get("people.#.nhsNumber"))
		if len(numbers) == 0 {
			body.Unknown = o.api().Do(findOrganisation(o.Practice)).Status == http.StatusNotFound
		}
		if next := list.Get("next").Str; next != "" {
			body.Next = o.link(duplicatesPath, officeCase{Practice: o.Practice, From: next})
		}
	}
	for _, number := range numbers {
		calls := o.api().DoAll(findIssues(number), readPatient(number))
		issues, read := calls[0], calls[1]
		if o.Practice == "" && !o.require(issues, failed) {
			return
		}
		body.Calls = append(body.Calls, calls...)
		issue := issues.Get(`issues.#(code=="possible-duplicate")`)
		others := web.Texts(issue.Get("duplicates"))
		body.Incomplete = body.Incomplete || !issues.OK() || issue.Exists() && len(others) == 0
		for _, other := range others {
			pair := candidatePair{Number: issues.Get("nhsNumber").Str, Other: other}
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
	}
	o.render(http.StatusOK, "duplicates", "Possible duplicates", body)
}
