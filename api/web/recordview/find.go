package recordview

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// findPage is the body of the page "find".
type findPage struct {
	Line    string
	Reading []web.Fact
	Problem string
	// Matches agree with all that was typed. Close ones were found by sound, or by a former name.
	Matches, Close []hit
	// TooMany says that a search for what was typed found more people than the API lists; TooManyClose that one by sound did.
	TooMany, TooManyClose bool
	// BySound says that a search by sound was made.
	BySound bool
	// Failed is a search that gave no answer: the lists may lack the right person.
	Failed *web.Answer
	Calls  []web.Answer
}

// hit is a person who was found.
type hit struct {
	web.Patient
	URL   string
	Score float64
	// FamilyName and GivenNames are the usual name, and the flags say which parts differ from what was typed.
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
			endSession(w, r, endedURL)
		default:
			v.notice(w, r, info.Status, web.Notice{Heading: "Your record cannot be opened now", Text: info.Reason(), Next: web.Link{Text: "Try again", URL: findPath}})
		}
	default:
		v.pages.Render(w, http.StatusOK, "find", v.page(r, "Find a person", findPath, findPage{}))
	}
}

// find takes the search form and redirects to its result, so that the browser's Back and Reload work. In a sandbox it signs the
// visitor in as a clinician, also where the cookie is of an earlier sandbox.
func (v *view) find(w http.ResponseWriter, r *http.Request) {
	s, signedIn := sessionOf(r)
	if v.Access == Sandbox && (!signedIn || v.client(r, s).Do(web.Request{Target: "/oauth2/userinfo"}).Status == http.StatusUnauthorized) {
		if s, signedIn = v.persona(w, r, clinicianPersona); !signedIn {
			return
		}
		s.begin(w, r)
	}
	line := strings.TrimSpace(r.PostFormValue("q"))
	switch t := readTyped(line, v.Now()); {
	case !signedIn:
		http.Redirect(w, r, signInPath, http.StatusSeeOther)
	case line == "":
		http.Redirect(w, r, findPath, http.StatusSeeOther)
	case utf8.RuneCountInString(line) > maxTypedCharacters: // too long for a URL
		v.pages.Render(w, http.StatusBadRequest, "find", v.page(r, "Find a person", findPath, findPage{Line: line, Problem: t.problem}))
	case t.number != "":
		http.Redirect(w, r, s.seal(personPath, string(t.number)), http.StatusSeeOther)
	default:
		http.Redirect(w, r, s.seal(foundPath, line), http.StatusSeeOther)
	}
}

// found searches for each way in which the line can be read, exactly and by sound, and lists each person once.
func (v *view) found(w http.ResponseWriter, r *http.Request, s session, line string) {
	t := readTyped(line, v.Now())
	body := findPage{Line: line, Problem: t.problem}
	if t.problem != "" || t.number != "" {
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
	for i, answer := range body.Calls {
		search := searches[i]
		body.BySound = body.BySound || search.bySound
		tooMany := answer.Get("issue.0.details.coding.0.code").Str == "TOO_MANY_MATCHES"
		switch {
		case answer.Status == http.StatusUnauthorized:
			endSession(w, r, endedURL)
			return
		case tooMany && search.bySound:
			body.TooManyClose = true
		case tooMany:
			body.TooMany = true
		case answer.Status == http.StatusBadRequest && i > 0: // an unlikely reading that the API does not take, such as a long family name
		case !answer.OK() && body.Failed == nil:
			body.Failed = &body.Calls[i]
		}
		for _, entry := range answer.Get("entry").Array() {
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

// search is one request for people.
type search struct {
	web.Request
	name    name
	birth   span
	bySound bool
}

// searches are the requests for what was typed, the exact ones first: at most twelve.
func (t typed) searches(now time.Time) (all []search) {
	births := t.births
	if births == nil { // the API wants a birth date, and takes a range
		births = []span{{first: time.Date(1800, 1, 1, 0, 0, 0, 0, time.UTC), last: now.AddDate(0, 0, 1)}}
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
			if b.first.Equal(b.last) {
				pairs = append(pairs, "birthdate", "eq"+b.first.Format(time.DateOnly))
			} else {
				pairs = append(pairs, "birthdate", "ge"+b.first.Format(time.DateOnly), "birthdate", "le"+b.last.Format(time.DateOnly))
			}
			pairs = append(pairs, "gender", t.gender, "address-postalcode", t.postcode, "phone", t.phone, "email", t.email)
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
	n := t.names[0]
	if enough := len(n.given) > 0 || t.gender != "" && t.postcode != ""; enough && !strings.Contains(n.family+strings.Join(n.given, "")+t.postcode, "*") {
		add(n, true)
	}
	return all
}

// hit reads an entry of the search's answer, and notes where the person differs from what was typed.
func (s search) hit(entry gjson.Result, now time.Time) hit {
	h := hit{Patient: web.Patient{Result: entry.Get("resource"), Now: now}, Score: entry.Get("search.score").Float()}
	h.FamilyName, h.GivenNames = strings.ToUpper(h.UsualName().Get("family").Str), web.Join(" ", web.Texts(h.UsualName().Get("given"))...)
	if addresses := h.Current("address"); len(addresses) > 0 {
		h.Address = web.Address(addresses[0])
	}
	// A name differs unless one of the typed words begins it, whichever part that word was taken for.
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
	h.BirthDiffers = s.birth.first.Equal(s.birth.last) && born != s.birth.first.Format(time.DateOnly)
	return h
}
