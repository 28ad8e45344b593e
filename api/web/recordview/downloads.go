package recordview

import (
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// wholeRecordPath is the prefix of the operations on a patient's whole record.
const wholeRecordPath = "/patient-record/FHIR/R4/Patient/"

// personOrDownload serves a record, or the document of that record that the parameter "get" names.
func (v *view) personOrDownload(w http.ResponseWriter, r *http.Request, s session, about string) {
	opened, _, _ := strings.Cut(about, "\n")
	number, ground, _ := strings.Cut(opened, " ")
	switch r.URL.Query().Get("get") {
	case "summary":
		v.downloadSummary(w, r, s, number, ground)
	case "certificates":
		if cards := v.client(r, s).Do(issueCards(number)); v.succeeded(w, r, cards) {
			v.showCertificates(w, r, cards)
		}
	case "wallet":
		if cards := v.client(r, s).Do(issueCards(number)); v.succeeded(w, r, cards) {
			sendFile(w, "vaccinations.smart-health-card", cards)
		}
	default:
		v.person(w, r, s, about)
	}
}

// downloadSummary sends the International Patient Summary. It quotes the GP summary, so the same conditions apply as on
// the record's page: a worker may have to ask the patient first, and a restricted patient's problems are not shown.
func (v *view) downloadSummary(w http.ResponseWriter, r *http.Request, s session, number, ground string) {
	client := v.client(r, s)
	deny := func(heading, text string) {
		v.notice(w, r, http.StatusForbidden, web.Notice{Heading: heading, Text: text, Next: backToRecord(r)})
	}
	if !s.Patient && ground == "" {
		found := client.Do(findSummary(numberSystem + number))
		if !found.Refused() && !v.succeeded(w, r, found) {
			return
		}
		if references := found.Resources("DocumentReference"); len(references) > 0 && needsPermission(references[0]) {
			deny("Ask first", "This document quotes the person’s summary. Open the summary on the record’s page first.")
			return
		}
	}
	response := client.Do(web.Request{Target: wholeRecordPath + number + "/$summary",
		Header: map[string]string{"Vertebra-Reason": grounds[ground]}})
	switch {
	case !v.succeeded(w, r, response):
	case web.Patient{Result: response.Get("entry.1.resource")}.Restricted():
		deny("This record is restricted", "The document could reveal the person’s location.")
	default:
		sendFile(w, "patient-summary.json", response)
	}
}

// needsPermission reports whether a summary's DocumentReference says that the patient must be asked.
func needsPermission(reference gjson.Result) bool {
	return reference.Get("securityLabel.0.coding.0.code").Str == "Ask"
}

// succeeded reports whether a response is successful. If not, it writes the error page.
func (v *view) succeeded(w http.ResponseWriter, r *http.Request, response web.Response) bool {
	if !response.OK() {
		v.notice(w, r, max(response.Status, http.StatusBadRequest), web.Notice{Heading: "The document is not available",
			Text: response.Reason(), Calls: []web.Response{response}, Next: backToRecord(r)})
	}
	return response.OK()
}

func backToRecord(r *http.Request) web.Link {
	return web.Link{Text: "Back to the record", URL: r.URL.Path}
}

func sendFile(w http.ResponseWriter, name string, response web.Response) {
	w.Header().Set("Content-Type", response.Header.Get("Content-Type"))
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	_, _ = w.Write(response.Body) // the browser may have disconnected
}
