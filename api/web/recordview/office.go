package recordview

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

// The paths of the back office's pages. All but the first end in a sealed officeCase.
const (
	officePath     = "/records/office/"
	duplicatesPath = officePath + "duplicates/"
	pairPath       = officePath + "pair/"
	mergePath      = officePath + "merge/"
	unmergePath    = officePath + "unmerge/"
	outcomePath    = officePath + "outcome/"
	reviewPath     = officePath + "review/"
)

// identityPath is the base of the back office's API.
const identityPath = "/identity/FHIR/R4"

// backOfficePersona is a sandbox's user of the back office.
const backOfficePersona = "user:backoffice"

// The NHS numbers of a sandbox's first pair of duplicates, and their practice.
const exampleDuplicate, exampleOther, examplePractice = "9995000148", "9995000156", "Y12345"

// maxReasonCharacters is the API's limit on a reason.
const maxReasonCharacters = 200

// officeCase is what a page of the back office is about. It is encrypted in the page's URL.
type officeCase struct {
	// In a merge or an unmerge, Number is the merged NHS number and Other the surviving one.
	Number string `json:"n,omitempty"`
	Other  string `json:"o,omitempty"`
	// Practice selects a list of duplicates, or is the list that led to the case. From is the API's cursor in any list.
	Practice string `json:"p,omitempty"`
	From     string `json:"f,omitempty"`
	Reason   string `json:"r,omitempty"`
	// Operation is the name of a started operation, and ID identifies its status.
	Operation string `json:"k,omitempty"`
	ID        string `json:"i,omitempty"`
}

// officeRequest is a request for one of the back office's pages. The pages check no permission: the API does.
type officeRequest struct {
	*view
	officeCase
	w       http.ResponseWriter
	r       *http.Request
	session session
}

func (v *view) mountOffice(mux *http.ServeMux) {
	mux.HandleFunc("GET "+officePath+"{$}", v.officeStart)
	mux.HandleFunc("POST "+officePath+"{$}", v.officeStart)
	if v.Access == Sandbox {
		mux.HandleFunc("POST "+officePath+"example", v.officeExample)
	}
	for path, serve := range map[string]func(officeRequest){
		duplicatesPath: officeRequest.duplicates, pairPath: officeRequest.pair, mergePath: officeRequest.merge,
		unmergePath: officeRequest.unmerge, outcomePath: officeRequest.outcome, reviewPath: officeRequest.review,
	} {
		handler := v.sealed(func(w http.ResponseWriter, r *http.Request, s session, text string) {
			o := officeRequest{view: v, w: w, r: r, session: s}
			_ = json.Unmarshal([]byte(text), &o.officeCase) // written by link
			serve(o)
		})
		mux.HandleFunc("GET "+path+"{sealed}", handler)
		mux.HandleFunc("POST "+path+"{sealed}", handler)
	}
}

// officeStartPage is the body of the page "office".
type officeStartPage struct {
	// Offer is set in a sandbox, which has an example. SignedIn is false until the user of a sandbox has a token.
	Offer, SignedIn bool
	// Task names the form that was sent, and the other fields repeat what was typed in it.
	Task, Problem, Practice, Number, Other, Reason string
	// If set, Duplicates is the first page of all possible duplicates. Otherwise Unlisted may say why there is none.
	Duplicates *duplicatesPage
	Unlisted   string
}

// officeStart shows the list of all possible duplicates and the forms with which the other tasks begin. It redirects a
// valid form to its page.
func (v *view) officeStart(w http.ResponseWriter, r *http.Request) {
	s, signedIn := sessionOf(r)
	if !signedIn && v.Access != Sandbox {
		http.Redirect(w, r, signInPath, http.StatusSeeOther)
		return
	}
	o := officeRequest{view: v, w: w, r: r, session: s}
	typed := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	body := officeStartPage{Offer: v.Access == Sandbox, SignedIn: signedIn, Task: typed("task"),
		Practice: typed("practice"), Number: typed("number"), Other: typed("other"), Reason: typed("reason")}
	if !o.posted() && signedIn {
		switch list, first := o.readDuplicates(); {
		case first.OK():
			body.Duplicates = &list
		case first.Status == http.StatusUnauthorized:
			o.endSession(w, r, endedURL)
			return
		case first.Status != http.StatusForbidden: // other users may still list their own practice
			body.Unlisted = errorText(first)
		}
	}
	if !o.posted() || !signedIn {
		o.render(http.StatusOK, "office", "Back office", body)
		return
	}
	first, firstOK := fhir.ReadNumber(body.Number)
	second, secondOK := fhir.ReadNumber(body.Other)
	c, next := officeCase{Number: string(first)}, duplicatesPath
	switch {
	case body.Task == "practice":
		if c = (officeCase{Practice: strings.ToUpper(body.Practice)}); !odsCode.MatchString(c.Practice) {
			body.Problem = "That is not the ODS code of a practice."
		}
	case !firstOK, body.Other != "" && !secondOK:
		body.Problem = "That is not an NHS number. It has ten digits, and the last is a check digit."
	case body.Task == "unmerge":
		next = unmergePath
	case body.Task == "review":
		next = reviewPath
		c.Reason, body.Problem = o.typedReason()
	case first == second:
		body.Problem = "Type two different NHS numbers."
	case secondOK:
		next, c.Other = pairPath, string(second)
	}
	if body.Problem != "" {
		o.render(http.StatusBadRequest, "office", "Back office", body)
		return
	}
	o.redirect(next, c)
}

// officeExample signs in as the back office and lists the sandbox's duplicates, creating a pair if needed.
func (v *view) officeExample(w http.ResponseWriter, r *http.Request) {
	r = web.Detached(r)
	v.making.Lock()
	defer v.making.Unlock()
	office, ok := v.persona(w, r, backOfficePersona)
	if !ok {
		return
	}
	s, signedIn := sessionOf(r)
	if !signedIn || s.Patient { // any other user's pages stay valid
		s = office
		s.User = "the back office"
	}
	s.OfficeToken, s.BackOffice = office.Token, true
	o := officeRequest{view: v, w: w, r: r, session: s}
	if o.createDuplicates() && v.begin(w, r, &o.session) {
		o.redirect(duplicatesPath, officeCase{Practice: examplePractice})
	}
}

// maxExamplePairs limits the pairs that createDuplicates tries.
const maxExamplePairs = 40

// createDuplicates makes sure that a sandbox has a pair about which the back office has not decided. Each further pair
// is born a year and a day earlier. On failure it writes an error page.
func (o officeRequest) createDuplicates() bool {
	seed, _ := exampleFiles.ReadFile("example/duplicates.json") // embedded
	born := calendar.Date(1978, time.September, 23)
	first, second, candidate := exampleDuplicate, exampleOther, 9995090000
	nextNumber := func() string {
		for candidate++; ; candidate++ {
			if number, ok := fhir.ParseNumber(strconv.Itoa(candidate)); ok {
				return string(number)
			}
		}
	}
	for i := range maxExamplePairs {
		switch pair := o.previewPair(first, second); {
		case pair.Status == http.StatusNotFound:
			body := strings.NewReplacer(exampleDuplicate, first, exampleOther, second,
				born.String(), born.AddYears(-i).AddDays(-i).String()).Replace(string(seed))
			resp := o.api().Do(web.Request{Method: http.MethodPost, Target: "/sandbox/v1/seed", Body: body})
			return o.require(resp, "The example could not be created")
		case !pair.isDecided():
			return true
		}
		first, second = nextNumber(), nextNumber()
	}
	return true
}

// api returns a client that acts as the back office's user.
func (o officeRequest) api() web.Client {
	s := o.session
	s.Token = cmp.Or(s.OfficeToken, s.Token)
	return o.client(o.r, s)
}

func (o officeRequest) posted() bool { return o.r.Method == http.MethodPost }

// link returns the URL of the page at path for a case.
func (o officeRequest) link(path string, c officeCase) string {
	text, _ := json.Marshal(c) // only strings
	return o.session.seal(path, string(text))
}

func (o officeRequest) redirect(path string, c officeCase) {
	http.Redirect(o.w, o.r, o.link(path, c), http.StatusSeeOther)
}

func (o officeRequest) render(status int, name, title string, body any) {
	o.pages.Render(o.w, status, name, o.page(o.r, title, officePath, body))
}

// require reports whether a response is successful. If not, it writes an error page, or signs out an expired session.
func (o officeRequest) require(resp web.Response, heading string) bool {
	switch {
	case resp.OK():
		return true
	case resp.Status == http.StatusUnauthorized:
		o.endSession(o.w, o.r, endedURL)
	default:
		o.notice(o.w, o.r, max(resp.Status, http.StatusBadRequest), web.Notice{Heading: heading, Text: errorText(resp),
			Next: web.Link{Text: "Back office", URL: officePath}, Calls: []web.Response{resp}})
	}
	return false
}

// errorText is like web.Response.Reason, but also understands the errors of the data-quality API.
func errorText(resp web.Response) string {
	if e := resp.Get("errors.0"); e.Exists() {
		return web.Sentence(web.Capital(web.Join(" ", e.Get("field").Str, e.Get("message").Str)))
	}
	return inOfficeWords(resp.Reason())
}

// inOfficeWords replaces the names of the API's parameters with the words of the pages.
var inOfficeWords = strings.NewReplacer(
	"The NHS number in source-patient", "The number that would be merged away",
	"The NHS number in target-patient", "The number that would be kept",
	"The NHS number in other-patient", "The second NHS number", "The NHS number in patient", "The NHS number",
	"the NHS number in source-patient", "the number that would be merged away",
	"the NHS number in target-patient", "the number that would be kept",
	"the NHS number in other-patient", "the second NHS number", "the NHS number in patient", "this NHS number",
	"The source", "The other record", "the source", "the other record",
	"The target", "The kept record", "the target", "the kept record",
).Replace

// typedReason returns the form's reason, and what is wrong with it, if anything.
func (o officeRequest) typedReason() (reason, problem string) {
	reason = strings.Join(strings.Fields(o.r.PostFormValue("reason")), " ")
	switch {
	case reason == "":
		problem = "Give a reason, such as a case reference."
	case utf8.RuneCountInString(reason) > maxReasonCharacters || strings.ContainsFunc(reason, unicode.IsControl):
		problem = "The reason must be one line of at most 200 characters."
	}
	return reason, problem
}

func readPatient(number string) web.Request { return web.Request{Target: patientsPath + "/" + number} }

// parameter is a parameter of a FHIR Parameters resource, or one of its parts.
type parameter map[string]any

func patientParameter(name, number string) parameter {
	return parameter{"name": name, "valueReference": parameter{"reference": "Patient/" + number}}
}

func textParameter(name, text string) parameter { return parameter{"name": name, "valueString": text} }

func previewParameter() parameter { return parameter{"name": "preview", "valueBoolean": true} }

// identityRequest returns the request for one of the back office's operations.
func identityRequest(operation string, all ...parameter) web.Request {
	body, _ := json.Marshal(parameter{"resourceType": "Parameters", "parameter": all}) // only maps and strings
	return web.Request{Method: http.MethodPost, Target: identityPath + "/Patient/$" + operation, Body: string(body),
		Header: map[string]string{"Content-Type": "application/fhir+json"}}
}

// parametersNamed returns the parameters of a response that have a name.
func parametersNamed(resp web.Response, name string) []gjson.Result {
	return resp.Get(`parameter.#(name=="` + name + `")#`).Array()
}

// partOf returns the value of a parameter's part, given as a gjson path within the part.
func partOf(p gjson.Result, name, value string) gjson.Result {
	return p.Get(`part.#(name=="` + name + `").` + value)
}
