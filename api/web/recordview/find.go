package recordview

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

// findPage is the body of the page "find".
type findPage struct {
	Line    string
	Reading []web.Fact
	Problem string
	// Mismatch is set if the line has an NHS number whose patient has another name or birth date.
	Mismatch bool
	// If set, Replaced is that number, which now leads to another.
	Replaced string
	// Matches agree with all that was typed. Close ones were found by sound, or by a former name.
	Matches, Close []hit
	// TooMany is set if an exact search had too many matches, and TooManyClose if a fuzzy search did.
	TooMany, TooManyClose bool
	// BySound is set if a fuzzy search was run.
	BySound bool
	// Failed is the first failed search, if any. The results may then lack the right patient.
	Failed *web.Response
	Calls  []web.Response
}

// hit is a search result.
type hit struct {
	web.Patient
	URL   string
	Score float64
	// FamilyName and GivenNames come from the usual name. The flags mark the parts that differ from the query.
	FamilyName, GivenNames                    string
	FamilyDiffers, GivenDiffers, BirthDiffers bool
	Address                                   string
}

// findForm shows the search field. A patient has one record to see, and is sent there.
func (v *view) findForm(w http.ResponseWriter, r *http.Request) {
	switch s, signedIn := sessionOf(r); {
	case !signedIn && v.Access != Sandbox:
		http.Redirect(w, r, signInPath, http.StatusSeeOther)
	case s.Patient:
		switch info := v.client(r, s).Do(web.Request{Target: "/oauth2/userinfo"}); {
		case info.OK():
			http.Redirect(w, r, s.seal(personPath, info.Get("nhs_number").Str), http.StatusSeeOther)
		case info.Status == http.StatusUnauthorized:
			v.endSession(w, r, endedURL)
		default:
			v.notice(w, r, info.Status, web.Notice{Heading: "Your record cannot be opened now", Text: info.Reason(), Next: web.Link{Text: "Try again", URL: findPath}})
		}
	default:
		v.pages.Render(w, http.StatusOK, "find", v.page(r, "Find a person", findPath, findPage{}))
	}
}

// find handles the search form, and redirects to the result so that Back and Reload work. In a sandbox, it signs in as
// a clinician if the cookie is missing or stale.
func (v *view) find(w http.ResponseWriter, r *http.Request) {
	s, signedIn := sessionOf(r)
	if v.Access == Sandbox && (!signedIn || v.client(r, s).Do(web.Request{Target: "/oauth2/userinfo"}).Status == http.StatusUnauthorized) {
		if s, signedIn = v.persona(w, r, clinicianPersona); !signedIn {
			return
		}
		if !v.begin(w, r, &s) {
			return
		}
	}
	line := strings.TrimSpace(r.PostFormValue("q"))
	switch t := parseSearchLine(line, v.Now()); {
	case !signedIn:
		http.Redirect(w, r, signInPath, http.StatusSeeOther)
	case line == "":
		http.Redirect(w, r, findPath, http.StatusSeeOther)
	case utf8.RuneCountInString(line) > maxTypedCharacters: // too long for a URL
		v.pages.Render(w, http.StatusBadRequest, "find", v.page(r, "Find a person", findPath, findPage{Line: line, Problem: t.problem}))
	case t.number != "" && t.names == nil && t.births == nil:
		http.Redirect(w, r, s.seal(personPath, string(t.number)), http.StatusSeeOther)
	default:
		http.Redirect(w, r, s.seal(foundPath, line), http.StatusSeeOther)
	}
}

// found runs exact and fuzzy searches for the interpretations of line, and lists each patient once.
func (v *view) found(w http.ResponseWriter, r *http.Request, s session, line string) {
	t := parseSearchLine(line, v.Now())
	body := findPage{Line: line, Problem: t.problem}
	if t.problem == "" && t.number != "" {
		v.confirmNumber(w, r, s, t, body)
		return
	}
	if t.problem != "" {
		v.pages.Render(w, http.StatusOK, "find", v.page(r, "Find a person", findPath, body))
		return
	}
	searches := t.searches(v.Now())
	requests := make([]web.Request, len(searches))
	for i := range searches {
		requests[i] = searches[i].Request
	}
	body.Calls = v.client(r, s).DoAll(requests...)
	understood, seen := t.names[0], map[string]bool{}
	for i, resp := range body.Calls {
		search := searches[i]
		body.BySound = body.BySound || search.bySound
		tooMany := resp.Get("issue.0.details.coding.0.code").Str == "TOO_MANY_MATCHES"
		switch {
		case resp.Status == http.StatusUnauthorized:
			v.endSession(w, r, endedURL)
			return
		case tooMany && search.bySound:
			body.TooManyClose = true
		case tooMany:
			body.TooMany = true
		case resp.Status == http.StatusBadRequest && i > 0: // the API rejected an unlikely interpretation
		case !resp.OK() && body.Failed == nil:
			body.Failed = &body.Calls[i]
		}
		for _, entry := range resp.Get("entry").Array() {
			h := search.hit(entry, v.Now())
			if seen[h.Number()] {
				continue
			}
			seen[h.Number()], h.URL = true, s.seal(personPath, h.Number())
			if search.bySound {
				body.Close = append(body.Close, h)
				continue
			}
			if len(body.Matches) == 0 {
				understood = search.name
			}
			body.Matches = append(body.Matches, h)
		}
	}
	if body.TooMany { // a shortened list could leave out the right person
		body.Matches, body.Close = nil, nil
	}
	slices.SortStableFunc(body.Matches, func(a, b hit) int { return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Name(), b.Name())) })
	body.Reading = t.reading(understood)
	v.pages.Render(w, http.StatusOK, "find", v.page(r, "Find a person", findPath, body))
}

// confirmNumber opens the record with a line's NHS number, unless the rest of the line describes somebody else.
func (v *view) confirmNumber(w http.ResponseWriter, r *http.Request, s session, t searchLine, body findPage) {
	read, record := v.client(r, s).Do(readPatient(string(t.number))), s.seal(personPath, string(t.number))
	p := web.Patient{Result: gjson.ParseBytes(read.Body), Now: v.Now()}
	if !read.OK() || t.describes(p) { // the record's page explains a failure
		http.Redirect(w, r, record, http.StatusSeeOther)
		return
	}
	h := hit{Patient: p, URL: record}
	if addresses := p.Current("address"); len(addresses) > 0 {
		h.Address = web.Address(addresses[0])
	}
	body.Mismatch, body.Close = true, []hit{h}
	if p.Number() != string(t.number) {
		body.Replaced = string(t.number)
	}
	v.pages.Render(w, http.StatusOK, "find", v.page(r, "Find a person", findPath, body))
}

// describes reports whether a patient has the line's birth date, and whether each of its words begins a word of the
// patient's names.
func (t searchLine) describes(p web.Patient) bool {
	born, known := calendar.ParseDay(p.Get("birthDate").Str)
	if known && t.births != nil && !slices.ContainsFunc(t.births, func(s span) bool { return s.first <= born && born <= s.last }) {
		return false
	}
	words := func(text string) []string {
		return strings.FieldsFunc(strings.Map(plainRune, text), func(r rune) bool { return !unicode.IsLetter(r) })
	}
	var own, typed []string
	for _, name := range p.Get("name").Array() {
		own = append(own, words(web.Name(name))...)
	}
	if t.names != nil {
		typed = words(t.names[0].family + " " + strings.Join(t.names[0].given, " "))
	}
	return !slices.ContainsFunc(typed, func(word string) bool {
		return !slices.ContainsFunc(own, func(have string) bool { return strings.HasPrefix(have, word) })
	})
}

// search is one request for people.
type search struct {
	web.Request
	name    name
	birth   span
	bySound bool
}

// maxSearches limits the searches for one line.
const maxSearches = 20

// searches returns up to maxSearches requests for the query, exact ones first.
func (t searchLine) searches(now time.Time) (all []search) {
	births := t.births
	if births == nil { // the API requires a birth date, but accepts a range
		births = []span{{first: calendar.Date(1800, time.January, 1), last: calendar.DayOf(now).AddDays(1)}}
	}
	add := func(n name, bySound bool) {
		for _, b := range births {
			pairs := []string{"family", n.family}
			for _, given := range n.given {
				if utf8.RuneCountInString(given) == 1 && !bySound { // an initial
					given += "*"
				}
				pairs = append(pairs, "given", given)
			}
			if b.first == b.last {
				pairs = append(pairs, "birthdate", "eq"+b.first.String())
			} else {
				pairs = append(pairs, "birthdate", "ge"+b.first.String(), "birthdate", "le"+b.last.String())
			}
			pairs = append(pairs, "gender", t.genderWith(n), "address-postalcode", t.postcode, "phone", t.phone, "email", t.email)
			if bySound {
				pairs = append(pairs, "_fuzzy-match", "true")
			} else {
				pairs = append(pairs, "_history", "true")
			}
			all = append(all, search{web.Request{Target: patientsPath + query(pairs...)}, n, b, bySound})
		}
	}
	for _, n := range t.names {
		add(n, false)
	}
	for _, n := range t.names {
		hasEnough := len(n.given) > 0 || t.gender != "" && t.postcode != ""
		if hasEnough && !strings.Contains(n.family+strings.Join(n.given, "")+t.postcode, "*") {
			add(n, true)
		}
	}
	return all[:min(len(all), maxSearches)]
}

// hit converts a Bundle entry, and marks where it differs from the query.
func (s search) hit(entry gjson.Result, now time.Time) hit {
	h := hit{Patient: web.Patient{Result: entry.Get("resource"), Now: now}, Score: entry.Get("search.score").Float()}
	h.FamilyName, h.GivenNames = strings.ToUpper(h.UsualName().Get("family").Str), web.Join(" ", web.Texts(h.UsualName().Get("given"))...)
	if addresses := h.Current("address"); len(addresses) > 0 {
		h.Address = web.Address(addresses[0])
	}
	// Compare with every typed word, whether it was parsed as a family or a given name.
	differs := func(have string) bool {
		have = strings.Map(plainRune, have)
		return !slices.ContainsFunc(append([]string{s.name.family}, s.name.given...), func(word string) bool {
			start, wild := strings.CutSuffix(word, "*")
			return have == word || (wild || utf8.RuneCountInString(word) == 1) && strings.HasPrefix(have, start)
		})
	}
	born := h.Get("birthDate").Str
	h.FamilyDiffers = differs(h.FamilyName)
	h.GivenDiffers = len(s.name.given) > 0 && differs(h.UsualName().Get("given.0").Str)
	h.BirthDiffers = s.birth.first == s.birth.last && born != s.birth.first.String()
	return h
}
