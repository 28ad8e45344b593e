package recordview

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/web"
)

const (
	resultPath = "/records/result/"
	// resultsPath is the API that serves laboratory results.
	resultsPath = "/patient-data-manager/FHIR/R4"
)

// resultPage is the body of the page "result".
type resultPage struct {
	web.Patient
	Document labDocument
	Back     web.Link
	Calls    []web.Response
}

// linkResults links each result on the page. record is the NHS number and the reason, as person takes them.
func (p *personPage) linkResults(s session, record string) {
	for _, r := range p.Registries {
		for i, one := range r.Items {
			if one.resultID != "" {
				r.Items[i].URL = s.seal(resultPath, one.resultID+" "+record)
			}
		}
	}
}

// result shows a laboratory's document. about is its ID, a space and the record that it was opened from. That record may
// have been restricted or unmerged since the link was made, so both are checked again.
func (v *view) result(w http.ResponseWriter, r *http.Request, s session, about string) {
	id, record, _ := strings.Cut(about, " ")
	number, _, _ := strings.Cut(record, " ")
	client := v.client(r, s)
	page := resultPage{Back: web.Link{Text: "Back to the record", URL: s.seal(personPath, record) + "#results"}}
	deny := func(status int, text string) {
		v.notice(w, r, status, web.Notice{Heading: "The result is not shown", Text: text, Calls: page.Calls, Next: page.Back})
	}
	read := func(target string) (gjson.Result, bool) {
		response := client.Do(web.Request{Target: target})
		page.Calls = append(page.Calls, response)
		if response.Status == http.StatusUnauthorized {
			v.endSession(w, r, endedURL)
		} else if !response.OK() {
			deny(max(response.Status, http.StatusBadRequest), response.Reason())
		}
		return gjson.ParseBytes(response.Body), response.OK()
	}
	patient, ok := read(patientsPath + "/" + number)
	if !ok {
		return
	}
	page.Patient = web.Patient{Result: patient, Now: v.Now()}
	if page.Restricted() {
		deny(http.StatusForbidden, "The record is restricted, and a result could reveal the person’s location.")
		return
	}
	bundle, ok := read(resultsPath + "/Bundle/" + url.PathEscape(id))
	if !ok {
		return
	}
	page.Document = readLabDocument(bundle)
	// The API gives a patient only their own results.
	if subject, _ := fhir.ReadNumber(page.Document.subject); string(subject) != page.Number() && !s.Patient {
		owner, ok := read(patientsPath + "/" + string(subject))
		if !ok {
			return
		}
		if owner.Get("id").Str != page.Number() {
			deny(http.StatusConflict, "It was sent for an NHS number that is no longer this person’s.")
			return
		}
	}
	v.pages.Render(w, http.StatusOK, "result", v.livePage(r, "A laboratory result", page))
}
