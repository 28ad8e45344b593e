package recordview

import (
	"cmp"
	"net/http"
	"path"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// decisionForm is the state of a form that starts an operation.
type decisionForm struct {
	// RequestID makes a form that is sent twice start one operation. Seen describes the records as the page shows them.
	RequestID, Seen string
	Reason, Problem string
	// Status is that of the page with the form.
	Status int
	Calls  []web.Response
}

// decide returns the form for an operation, or applies the form that was sent. seen describes the records as they are
// now, or is empty if any state will do. If done is true, the response has been written.
func (o officeRequest) decide(seen, operation string, all ...parameter) (form decisionForm, done bool) {
	form = decisionForm{RequestID: uuid.NewString(), Seen: seen, Status: http.StatusOK}
	if !o.posted() {
		return form, false
	}
	form.Reason, form.Problem = o.typedReason()
	switch {
	case form.Problem != "":
		form.Status, form.Problem = http.StatusBadRequest, "Nothing was changed. "+form.Problem
		return form, false
	case seen != "" && seen != o.r.PostFormValue("seen"):
		form.Status = http.StatusConflict
		form.Problem = "Nothing was changed, because a record has changed since you saw it. Check the page again."
		return form, false
	}
	id := cmp.Or(o.r.PostFormValue("request"), form.RequestID)
	req := identityRequest(operation, append(all, textParameter("reason", form.Reason))...)
	req.Header["X-Request-ID"] = id
	resp := o.api().Do(req)
	form.Status, form.Calls = max(resp.Status, http.StatusBadRequest), []web.Response{resp}
	switch {
	case resp.OK():
		o.redirect(outcomePath, officeCase{Number: o.Number, Other: o.Other, Reason: form.Reason, Operation: operation,
			ID: path.Base(resp.Get(`parameter.#(name=="operation").valueUrl`).Str)})
		return form, true
	case resp.Status == http.StatusUnauthorized:
		endSession(o.w, o.r, endedURL)
		return form, true
	case resp.Cut || resp.Status >= http.StatusInternalServerError:
		form.RequestID = id
		form.Problem = "The change may or may not have been made. It is safe to send the form again. " + resp.Reason()
	default:
		form.Problem = "Nothing was changed. " + resp.Reason()
	}
	return form, false
}

// pairPage is the body of the page "pair".
type pairPage struct {
	Comparison comparison
	Form       decisionForm
	// Merges holds the preview of the merge that keeps each column.
	Merges [2]string
	// Undo is set if the two numbers are merged. It leads to the unmerge of one that does not survive.
	Undo web.Link
}

// pair compares two patients, and records that they are two people.
func (o officeRequest) pair() {
	c, ok := o.compare("First record", "Second record")
	if !ok {
		return
	}
	first, second := c.Columns[0].Number(), c.Columns[1].Number()
	body := pairPage{Comparison: c, Merges: [2]string{
		o.link(mergePath, officeCase{Number: second, Other: first}),
		o.link(mergePath, officeCase{Number: first, Other: second}),
	}}
	if c.OnePatient() {
		merged := o.Number
		if merged == first {
			merged = o.Other
		}
		body.Undo = web.Link{Text: web.Number(merged), URL: o.link(unmergePath, officeCase{Number: merged})}
	}
	o.Number, o.Other = first, second
	form, done := o.decide(c.versions(), "not-duplicate",
		patientParameter("patient", first), patientParameter("other-patient", second))
	body.Form = form
	if !done {
		o.render(form.Status, "pair", "Compare two records", body)
	}
}

// preview is the API's description of a change that has not been made.
type preview struct {
	web.Response
	Warnings []string
	Records  []recordCount
}

// recordCount is the number of records of one kind under an NHS number.
type recordCount struct {
	Number, Kind string
	Count        int64
}

// maxCounted is the count at which a preview stops.
const maxCounted = 1000

// Capped reports whether there may be more records than Count.
func (c recordCount) Capped() bool { return c.Count >= maxCounted }

func (o officeRequest) preview(operation string, all ...parameter) preview {
	p := preview{Response: o.api().Do(identityRequest(operation, append(all, previewParameter())...))}
	p.Warnings = web.Texts(p.Get(`parameter.#(name=="outcome").resource.issue.#(severity=="warning")#.diagnostics`))
	for _, one := range parametersNamed(p.Response, "records") {
		p.Records = append(p.Records, recordCount{partOf(one, "patient-identifier", "valueIdentifier.value").Str,
			partOf(one, "kind", "valueString").Str, partOf(one, "count", "valueInteger").Int()})
	}
	return p
}

// changePage is the body of the pages "merge" and "unmerge".
type changePage struct {
	officeCase
	// Comparison is set for a merge, and Survivor for an unmerge.
	Comparison comparison
	Survivor   web.Patient
	Preview    preview
	Form       decisionForm
	Back       string
	Calls      []web.Response
}

// merge previews and confirms a merge.
func (o officeRequest) merge() {
	c, ok := o.compare("Merged away", "Kept")
	if !ok {
		return
	}
	seen := c.versions()
	if c.OnePatient() { // the form may be a repetition, which the API recognises
		seen = ""
	}
	patients := []parameter{patientParameter("source-patient", o.Number), patientParameter("target-patient", o.Other)}
	form, done := o.decide(seen, "merge", patients...)
	switch {
	case done:
		return
	case c.OnePatient() && !o.posted():
		o.redirect(pairPath, o.officeCase)
		return
	}
	body := changePage{officeCase: o.officeCase, Comparison: c, Preview: o.preview("merge", patients...), Form: form,
		Back: o.link(pairPath, o.officeCase)}
	body.Calls = append(form.Calls, body.Preview.Response)
	o.render(form.Status, "merge", "Preview of a merge", body)
}

// unmerge previews and confirms the end of a merge.
func (o officeRequest) unmerge() {
	read := o.api().Do(readPatient(o.Number))
	body := changePage{Back: officePath}
	// A number that is merged into an invalidated one cannot be read, but can be unmerged.
	if read.Status != http.StatusNotFound {
		if !o.require(read, "The record could not be read") {
			return
		}
		body.Survivor = web.Patient{Result: gjson.ParseBytes(read.Body), Now: o.Now()}
	}
	if survivor := body.Survivor.Number(); survivor != o.Number { // otherwise the form may be a repetition
		o.Other = survivor
	}
	patient := patientParameter("patient", o.Number)
	form, done := o.decide(o.Other, "unmerge", patient)
	if done {
		return
	}
	body.officeCase, body.Form, body.Preview = o.officeCase, form, o.preview("unmerge", patient)
	body.Calls = append(form.Calls, read, body.Preview.Response)
	o.render(form.Status, "unmerge", "Undo a merge", body)
}

// outcomePage is the body of the page "outcome".
type outcomePage struct {
	officeCase
	Completed            bool
	Record, Undo, Review string
	Calls                []web.Response
}

// outcome shows the status of an operation, as the API reports it now.
func (o officeRequest) outcome() {
	status := o.api().Do(web.Request{Target: identityPath + "/_operations/" + o.ID})
	heading := "The change was not made"
	if status.Status != http.StatusConflict && status.Status != http.StatusUnprocessableEntity {
		heading = "The status of the change could not be read"
	}
	if !o.require(status, heading) {
		return
	}
	body := outcomePage{
		officeCase: o.officeCase, Completed: status.Status == http.StatusOK, Calls: []web.Response{status},
		Record: o.session.seal(personPath, o.Number), Undo: o.link(unmergePath, officeCase{Number: o.Number}),
		Review: o.link(reviewPath, officeCase{Number: o.Number, Reason: o.Reason}),
	}
	o.render(http.StatusOK, "outcome", "Outcome of a change", body)
}
