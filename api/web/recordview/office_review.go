package recordview

import (
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// reviewPage is the body of the page "review".
type reviewPage struct {
	officeCase
	Records  []doubtfulRecord
	Withheld []withheldValue
	Form     decisionForm
	// First is set on a later page of the list, and Next if there is one.
	First, Next string
	Calls       []web.Response
}

// doubtfulRecord is a record that was written during a merge that has been undone.
type doubtfulRecord struct{ Reference, Kind, Number, ID, Written string }

// withheldValue is a text or an attachment that a new identity withheld.
type withheldValue struct {
	Reference, Kind, Element string
	// Text is the original with all its markup, because an attribute can name the former identity too.
	Text string
	// Attachment is the media type of an attachment. The page cannot show one, and so does not offer to release it.
	Attachment string
	// Edited is what the user typed, if the form was not accepted.
	Edited string
}

// review lists what awaits review under an NHS number, and records decisions.
func (o officeRequest) review() {
	form := decisionForm{Confirmation: web.NewConfirmation(""), Status: http.StatusOK}
	patient := patientParameter("patient", o.Number)
	if o.posted() {
		if items, problem := o.verdicts(); problem != "" {
			form.Status, form.Problem = http.StatusBadRequest, "Nothing was changed. "+problem
		} else {
			var done bool
			if form, done = o.decide("review", append(items, patient)...); done {
				return
			}
		}
	}
	all := []parameter{patient, textParameter("reason", o.Reason)}
	body := reviewPage{officeCase: o.officeCase, Form: form}
	if o.From != "" {
		all = append(all, textParameter("from", o.From))
		body.First = o.link(reviewPath, officeCase{Number: o.Number, Reason: o.Reason})
	}
	list := o.api().Do(identityRequest("review-list", all...))
	if !o.require(list, "The review list is not available") {
		return
	}
	text := func(p gjson.Result, name string) string { return partOf(p, name, "valueString").Str }
	for _, p := range parametersNamed(list, "record") {
		body.Records = append(body.Records, doubtfulRecord{Reference: text(p, "reference"), Kind: text(p, "kind"),
			Number: partOf(p, "patient-identifier", "valueIdentifier.value").Str, ID: text(p, "id"),
			Written: partOf(p, "written", "valueInstant").Str})
	}
	for _, p := range parametersNamed(list, "withheld") {
		v := withheldValue{Reference: text(p, "reference"), Kind: text(p, "kind"), Element: text(p, "element"),
			Text: text(p, "text")}
		if attachment := partOf(p, "attachment", "valueAttachment"); attachment.Exists() {
			v.Attachment = web.Join(" of the type ", "An attachment", attachment.Get("contentType").Str)
		}
		if v.Reference == o.r.PostFormValue("item") {
			v.Edited = o.r.PostFormValue("text")
		}
		body.Withheld = append(body.Withheld, v)
	}
	if next := list.Get(`parameter.#(name=="next").valueString`).Str; next != "" {
		body.Next = o.link(reviewPath, officeCase{Number: o.Number, Reason: o.Reason, From: next})
	}
	body.Calls = append(form.Calls, list)
	o.render(form.Status, "review", "Review", body)
}

// verdicts returns the form's decisions as parameters, or what is wrong with them. A release is final, so a form whose
// choice and text disagree releases nothing.
func (o officeRequest) verdicts() (items []parameter, problem string) {
	decision, edited := o.r.PostFormValue("decision"), strings.TrimSpace(o.r.PostFormValue("text"))
	switch {
	case len(o.r.PostForm["item"]) == 0:
		return nil, "Select the records that you have reviewed."
	case decision == "edit" && edited == "":
		return nil, "Type the text to release."
	case decision == "release" && edited != "":
		return nil, "You typed a text, but chose to release the original. Clear the text, or choose to release it."
	}
	var more []parameter
	if decision == "edit" {
		decision, more = "release", []parameter{textParameter("text", strings.ReplaceAll(edited, "\r\n", "\n"))}
	}
	for _, reference := range o.r.PostForm["item"] {
		parts := []parameter{textParameter("reference", reference), {"name": "decision", "valueCode": decision}}
		items = append(items, parameter{"name": "item", "part": append(parts, more...)})
	}
	return items, ""
}
