package recordview

import (
	"net/http"
	"net/url"
	"path"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// stateParameter ties an operation to its preview.
const stateParameter = "preview-state"

// decisionForm is the state of a form that starts an operation.
type decisionForm struct {
	web.Confirmation
	Reason, Problem string
	// Status is that of the page with the form.
	Status int
	Calls  []web.Response
}

// unknownPage is the body of the page "unknown". Fields repeats the form that was sent.
type unknownPage struct {
	Reason string
	Fields url.Values
	Calls  []web.Response
}

// decide applies the form that was sent, if any, and otherwise returns a new one. If done is true, the response has been
// written. A page calls it before it reads anything, so that a repeat finds its result even while a record is
// unavailable. The page then sets the form's Seen from its preview.
func (o officeRequest) decide(operation string, all ...parameter) (form decisionForm, done bool) {
	form = decisionForm{Confirmation: web.NewConfirmation(""), Status: http.StatusOK}
	if !o.posted() {
		return form, false
	}
	const changed = "Nothing was changed, because a record has changed since you saw it. Check the page again."
	sent, hasPreview := web.ConfirmationOf(o.r), operation != "review"
	form.Reason, form.Problem = o.typedReason()
	switch {
	case form.Problem != "":
		form.Status, form.Problem = http.StatusBadRequest, "Nothing was changed. "+form.Problem
		return form, false
	case hasPreview && sent.Seen == "": // the form's preview had failed
		form.Status, form.Problem = http.StatusConflict, changed
		if now := o.preview(operation, all...); !now.OK() {
			form.Status, form.Problem = max(now.Status, http.StatusBadRequest), "Nothing was changed. "+now.Problem()
		}
		return form, false
	case hasPreview: // the API compares it, unless it recognises a repeat
		all = append(all, textParameter(stateParameter, sent.Seen))
	}
	req := identityRequest(operation, append(all, textParameter("reason", form.Reason))...)
	req.Header["X-Request-ID"] = sent.RequestID
	o.r = web.Detached(o.r)
	resp := o.api().Do(req)
	form.Status, form.Calls = max(resp.Status, http.StatusBadRequest), []web.Response{resp}
	switch {
	case resp.OK():
		o.redirect(outcomePath, officeCase{
			Number: o.Number, Other: o.Other, Practice: o.Practice, Reason: form.Reason, Operation: operation,
			ID: path.Base(resp.Get(`parameter.#(name=="operation").valueUrl`).Str),
		})
		return form, true
	case resp.Status == http.StatusUnauthorized:
		o.endSession(o.w, o.r, endedURL)
		return form, true
	// A rate limit may have rejected the repeat of a form that took effect.
	case resp.Cut, resp.Status >= http.StatusInternalServerError, resp.Status == http.StatusTooManyRequests:
		o.r.PostForm.Set("request", sent.RequestID)
		o.render(form.Status, "unknown", "Outcome of a change", unknownPage{resp.Reason(), o.r.PostForm, form.Calls})
		return form, true
	case resp.Status == http.StatusPreconditionFailed:
		form.Status, form.Problem = http.StatusConflict, changed
	default:
		form.Problem = "Nothing was changed. " + errorText(resp)
	}
	return form, false
}

// pairPage is the body of the page "pair".
type pairPage struct {
	Comparison comparison
	Form       decisionForm
	// TwoPeople is set if the back office has recorded that these are different people.
	TwoPeople bool
	// Reports says why organisations take the two for one person.
	Reports []duplicateReport
	// Merges holds the preview of the merge that keeps each column.
	Merges [2]string
	// Undo is set if the two numbers are merged. It leads to the unmerge of one that does not survive.
	Undo web.Link
}

// pair compares two patients, and records that they are two people.
func (o officeRequest) pair() {
	form, done := o.decide("not-duplicate", pairParameters(o.Number, o.Other)...)
	if done {
		return
	}
	shown := o.previewPair(o.Number, o.Other)
	form.Seen = shown.state()
	c, ok := o.compare("First record", "Second record")
	if !ok {
		return
	}
	first, second := c.Columns[0].Number(), c.Columns[1].Number()
	body := pairPage{Comparison: c, Form: form, TwoPeople: len(shown.Warnings) > 0, Merges: [2]string{
		o.link(mergePath, officeCase{Number: second, Other: first, Practice: o.Practice}),
		o.link(mergePath, officeCase{Number: first, Other: second, Practice: o.Practice}),
	}}
	body.Reports = reportsOf(o.api().Do(findIssues(first)), second)
	if c.OnePatient() {
		merged := o.Number
		if merged == first {
			merged = o.Other
		}
		body.Undo = web.Link{Text: web.Number(merged), URL: o.link(unmergePath, officeCase{Number: merged})}
	}
	o.render(form.Status, "pair", "Compare two records", body)
}

func pairParameters(number, other string) []parameter {
	return []parameter{patientParameter("patient", number), patientParameter("other-patient", other)}
}

// previewPair previews the decision that two numbers are different people.
func (o officeRequest) previewPair(number, other string) preview {
	return o.preview("not-duplicate", pairParameters(number, other)...)
}

// preview is the API's description of a change that has not been made. A page requests it before it reads the records,
// so that a change in between invalidates the form.
type preview struct {
	web.Response
	Warnings []string
	Records  []recordCount
}

// state returns the state of the records that were previewed, or "" if the preview has failed.
func (p preview) state() string {
	return p.Get(`parameter.#(name=="` + stateParameter + `").valueString`).Str
}

// isDecided reports whether the result of previewPair shows that no decision is needed. The API warns if the two are
// recorded as different people, and responds with 422 if they no longer lead to two valid records.
func (p preview) isDecided() bool {
	return len(p.Warnings) > 0 || p.Status == http.StatusUnprocessableEntity
}

// Problem explains a preview that has failed.
func (p preview) Problem() string { return errorText(p.Response) }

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
	for i, warning := range p.Warnings {
		p.Warnings[i] = inOfficeWords(warning)
	}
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
	patients := []parameter{patientParameter("source-patient", o.Number), patientParameter("target-patient", o.Other)}
	form, done := o.decide("merge", patients...)
	if done {
		return
	}
	shown := o.preview("merge", patients...)
	form.Seen = shown.state()
	c, ok := o.compare("Merged away", "Kept")
	if !ok {
		return
	}
	if c.OnePatient() && !o.posted() {
		o.redirect(pairPath, o.officeCase)
		return
	}
	body := changePage{officeCase: o.officeCase, Comparison: c, Preview: shown, Form: form,
		Back: o.link(pairPath, o.officeCase)}
	body.Calls = append(form.Calls, body.Preview.Response)
	o.render(form.Status, "merge", "Preview of a merge", body)
}

// unmerge previews and confirms the end of a merge.
func (o officeRequest) unmerge() {
	patient := patientParameter("patient", o.Number)
	form, done := o.decide("unmerge", patient)
	if done {
		return
	}
	shown := o.preview("unmerge", patient)
	form.Seen = shown.state()
	read := o.api().Do(readPatient(o.Number))
	body := changePage{Back: officePath}
	// A number that is merged into an invalidated one cannot be read, but can be unmerged.
	if read.Status != http.StatusNotFound {
		if !o.require(read, "The record could not be read") {
			return
		}
		body.Survivor = web.Patient{Result: gjson.ParseBytes(read.Body), Now: o.Now()}
	}
	body.officeCase, body.Form, body.Preview = o.officeCase, form, shown
	body.Calls = append(form.Calls, read, body.Preview.Response)
	o.render(form.Status, "unmerge", "Undo a merge", body)
}

// outcomePage is the body of the page "outcome".
type outcomePage struct {
	officeCase
	Completed bool
	// At is the time of the first confirmation, however often the form was sent.
	At string
	// Survivor is the number to which Number leads now. It is empty if that could not be read.
	Survivor                   string
	Record, Undo, Review, List string
	Calls                      []web.Response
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
		At:     status.Get(`parameter.#(name=="decided").valueInstant`).Str,
		Record: o.session.seal(personPath, o.Number), Undo: o.link(unmergePath, officeCase{Number: o.Number}),
		Review: o.link(reviewPath, officeCase{Number: o.Number, Reason: o.Reason}),
	}
	if o.Practice != "" {
		body.List = o.link(duplicatesPath, officeCase{Practice: o.Practice})
	}
	if body.Completed && o.Operation != "review" {
		read := o.api().Do(readPatient(o.Number))
		body.Calls = append(body.Calls, read)
		if read.OK() {
			body.Survivor = read.Get("id").Str
		}
	}
	o.render(http.StatusOK, "outcome", "Outcome of a change", body)
}
