package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api/web/recordview"
	"vertebra/lab/testenv"
)

// viewedHistory adds GP summaries and merges to the random history of a prescription.
type viewedHistory struct {
	*prescriptionModel
	view   http.Handler
	cookie string
	// numbers are the patient's, of which the first merged have been merged, each into the next.
	numbers       []string
	merged, facts int
	// compared says which comparisons have had anything to compare, in any history.
	compared map[string]bool
}

// fact fills a random form with a new name.
func (h *viewedHistory) fact(kind string, forms ...string) string {
	h.facts++
	return strings.ReplaceAll(forms[h.rng.IntN(len(forms))], "@", fmt.Sprint(kind, h.facts))
}

func (h *viewedHistory) section(title, kind string) string {
	const table = "<table><tr><th>Date</th><th>Description</th><th>Notes</th></tr><tr><td/>"
	div := `<div xmlns="http://www.w3.org/1999/xhtml">`
	for range 1 + h.rng.IntN(2) {
		div += h.fact(kind, "<p>@</p>", "<p>NKDA</p>", "<p><s>@</s></p>", "<ul><li>None except @</li></ul>",
			table+"<td>@<br/>since May</td><td>A note</td></tr></table>", table+"<td>None known</td><td>@</td></tr></table>")
	}
	text := `"text":{"status":"generated","div":` + strconv.Quote(div+"</div>") + `}`
	if h.rng.IntN(2) == 0 {
		text = `"section":[{"title":"Drugs",` + text + `}]`
	}
	return `{"title":"` + title + `",` + text + `}`
}

func (h *viewedHistory) upload() {
	const named = `"code":{"text":"@"}`
	allergy := h.fact("Allergen", named, `"code":{"text":"NKDA"}`,
		`"code":{"text":"Drug allergy"},"reaction":[{"manifestation":[{"text":"@"}]}]`,
		named+`,"clinicalStatus":{"coding":[{"code":"resolved"}]}`,
		named+`,"verificationStatus":{"coding":[{"code":"refuted"}]}`)
	number := h.numbers[h.merged+h.rng.IntN(len(h.numbers)-h.merged)]
	body := withJSON(summaryOf(number, h.newID()), "entry.0.resource.section", "["+h.section("Allergies", "Allergen")+","+
		h.section("Repeat medication", "Remedy")+","+h.section("Discontinued medication", "Remedy")+"]",
		"entry.-1", `{"resource":{"resourceType":"AllergyIntolerance","patient":{"reference":"Patient/P1"},`+allergy+`}}`)
	status, response := h.request("user:clinician", "POST", scr+"/Bundle", body, h.newID())
	h.require(status == http.StatusCreated, "%s", response.Raw)
	h.story = append(h.story, "upload for "+number)
}

func (h *viewedHistory) merge() {
	(&personaRig{T: h.t, rig: h.rig}).merge(h.numbers[h.merged], h.numbers[h.merged+1])
	h.story = append(h.story, "merge of "+h.numbers[h.merged])
	h.merged++
}

// oneSession implements recordview.Sessions for a single browser.
type oneSession struct{ content []byte }

func (s *oneSession) Get(context.Context, string) ([]byte, error) { return s.content, nil }

func (s *oneSession) Delete(ctx context.Context, id string) error { return s.Put(ctx, id, nil) }

func (s *oneSession) Put(_ context.Context, _ string, content []byte) error {
	s.content = content
	return nil
}

// signIn starts a record view, and signs in as a clinician. The form does not accept the rig's tokens, which have a colon.
func (h *viewedHistory) signIn() {
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/oauth2/userinfo" {
			fmt.Fprint(w, `{"sub":"7"}`)
			return
		}
		r.Header.Set("Authorization", "Bearer user:clinician")
		h.handler.ServeHTTP(w, r)
	})
	h.view = recordview.Handler(recordview.Config{API: api, Access: recordview.Strict, Sessions: &oneSession{}, Now: h.now})
	signedIn := sendTo(h.view, "POST", "/records/sign-in", strings.NewReader("token=clinician"),
		"Content-Type", "application/x-www-form-urlencoded")
	h.cookie, _, _ = strings.Cut(signedIn.Header().Get("Set-Cookie"), ";")
}

// page returns the record view of the patient, with the summary open.
func (h *viewedHistory) page() string {
	path := "/records/"
	for _, form := range []string{"q=" + prescribed, "ground=agreed"} {
		path = sendTo(h.view, "POST", path, strings.NewReader(form), "Cookie", h.cookie,
			"Content-Type", "application/x-www-form-urlencoded").Header().Get("Location")
	}
	page := sendTo(h.view, "GET", path, nil, "Cookie", h.cookie)
	h.require(page.Code == http.StatusOK, "%s", page.Body)
	return page.Body.String()
}

// allMatches joins the matches of a pattern in a text.
func allMatches(pattern, text string) string {
	return strings.Join(regexp.MustCompile("(?s)"+pattern).FindAllString(text, -1), "\n")
}

// compare checks that two texts have the same set of matches of a pattern.
func (h *viewedHistory) compare(what, pattern, inView, inAPI string) {
	set := func(text string) string {
		return strings.Join(slices.Compact(slices.Sorted(strings.SplitSeq(allMatches(pattern, text), "\n"))), ", ")
	}
	got, want := set(inView), set(inAPI)
	h.require(got == want, "%s: the view has %q, but the API %q", what, got, want)
	h.compared[what] = h.compared[what] || got != ""
}

func (h *viewedHistory) check() {
	page, entries := h.page(), map[string]string{}
	for _, r := range h.get(recordPath + prescribed + "/$summary").Get("entry.#.resource").Array() {
		entries[r.Get("resourceType").Str+r.Get("clinicalStatus.coding.0.code").Str] += r.Raw
	}
	panel := func(id string) string { return allMatches(`id="`+id+`".*?</section>`, page) }
	const allergen, product = `Allergen\d+`, `Amoxicillin|Co-codamol`
	h.compare("allergies", allergen, allMatches(`class="allergic".*?</ul>`, page), entries["AllergyIntoleranceactive"])
	h.compare("ended allergies", allergen, allMatches(`class="ended".*?</p>`, page), entries["AllergyIntoleranceresolved"])
	medicines := entries["MedicationStatement"]
	h.compare("the GP's medicines", `Remedy\d+`, allMatches(`Repeat medication.*?Discontinued`, panel("summary")), medicines)
	current := allMatches(`<h3><bdi>[^<]*</bdi></h3>.*?</dl>`, panel("prescriptions")) // the others have a label
	h.compare("prescribed medicines", product, current, medicines)
	h.compare("substitutes", `Product (`+strings.Join(modelSubstitutes[:], "|")+`)`, current, medicines)
	h.compare("pending cancellations", "Cancellation was requested", current, medicines)
	h.compare("supplies", product+`|Product \d+`, allMatches(`>Dispensed<.*?</li>`, panel("timeline")),
		h.get(recordPath+prescribed+"/$everything?_type=MedicationDispense").Raw)
	h.compared["several summaries"] = h.compared["several summaries"] || strings.Contains(page, "summaries, because")
}

// After any uploads, orders, cancellations, supplies and merges, the record view and $summary name the same current
// allergies and medicines.
func TestTheRecordViewAgreesWithThePatientSummary(t *testing.T) {
	t.Parallel()
	compared := map[string]bool{}
	for seed := range testenv.Size(6, 50) {
		h := &viewedHistory{prescriptionModel: newPrescriptionModel(t, uint64(seed), map[string]int{}),
			numbers: []string{citizenNumber(1), citizenNumber(2), prescribed}, compared: compared}
		h.story = append(h.story, fmt.Sprint("seed ", seed))
		h.signIn()
		for _, n := range []string{citizenNumber(1), citizenNumber(2), citizenNumber(3)} {
			h.rig.put(t, patientWithLocation(n, "U", "Twitchett"))
		}
		for step, end := 0, h.now().AddDate(0, 17, 0); step < 40 && h.now().Before(end); step++ {
			switch draw := h.rng.IntN(12); {
			case draw < 3:
				h.upload()
			case draw == 3 && h.merged < 2:
				h.merge()
			default:
				h.step()
			}
			h.check()
			h.rig.cluster.Time = h.now().Add(time.Second)
		}
		h.numbers = append(h.numbers, citizenNumber(3)) // the prescription ends up under a merged number
		for h.merged < 3 {
			h.merge()
		}
		h.check()
	}
	if slices.Contains(slices.Collect(maps.Values(compared)), false) {
		t.Errorf("the histories try too little: %v", compared)
	}
}

// arbitrarySection returns a section with a random title, code and subsection. It adds the section's one finding to
// titles, which has the title of each finding's section.
func (h *viewedHistory) arbitrarySection(titles map[string]string, depth int) string {
	oneOf := func(choices string) string {
		all := strings.Split(choices, "|")
		return all[h.rng.IntN(len(all))]
	}
	const words = "Allergies|Drug|sensitivities|Culture|Problems|and|Warnings|Current medication|Stopped medicines|" +
		"Adverse|reactions|Diagnoses|/|Alerts|Notes"
	finding := h.fact("Finding", "@x")
	titles[finding] = oneOf(words) + " " + oneOf(words) + " " + h.fact("Title", "@x")
	text := strings.ReplaceAll(oneOf("@|NKDA / @|No known drug allergies / @ allergy|None except @"), "@", finding)
	section := fmt.Sprintf(`{"title":%q,"text":{"status":"generated","div":%q}}`, titles[finding], xhtml(text))
	if code := oneOf("||||AllergiesHeader|ProblemsHeader|RepeatMedsHeader|ResultsHeader|AlertsHeader|48765-2|1234"); code != "" {
		section = withJSON(section, "code.coding", `[{"code":"`+code+`"}]`)
	}
	if depth < 2 && h.rng.IntN(3) == 0 {
		section = withJSON(section, "section.0", h.arbitrarySection(titles, depth+1))
	}
	return section
}

// Whatever the titles and codes, both views list the same allergies, and point to the same sections that may have more.
// The patient summary has the text of each section, or else names it.
func TestNoSectionOfASummaryVanishes(t *testing.T) {
	t.Parallel()
	h := &viewedHistory{prescriptionModel: newPrescriptionModel(t, 137, map[string]int{}), compared: map[string]bool{}}
	h.signIn()
	for range testenv.Size(40, 2000) {
		titles, sections := map[string]string{}, []string{}
		for range 1 + h.rng.IntN(3) {
			sections = append(sections, h.arbitrarySection(titles, 0))
		}
		body := withJSON(summaryOf(prescribed, h.newID()), "entry.0.resource.section", "["+strings.Join(sections, ",")+"]")
		status, response := h.request("user:clinician", "POST", scr+"/Bundle", body, h.newID())
		h.require(status == http.StatusCreated, "%s", response.Raw)
		h.story = sections

		page, summary := h.page(), h.get(recordPath+prescribed+"/$summary")
		allergies := summary.Get(`entry.#(resource.resourceType=="AllergyIntolerance")#`).Raw
		h.compare("allergies", `Finding\d+x`, allMatches(`class="allergic".*?</ul>`, page), allergies)
		narrative := summary.Get("entry.0.resource.section.1.text.div").Str
		if strings.Contains(allergies, "no-allergy-info") {
			h.compare("unrecognised sections", `Title\d+x`, allMatches(`but see .*?</bdi>`, page), narrative)
		}
		h.require(strings.Contains(page, "may mention allergies") == strings.Contains(narrative, "may mention allergies"),
			"only one view points to other sections: %s", narrative)
		for finding, title := range titles {
			h.require(strings.Contains(summary.Raw, finding) || strings.Contains(summary.Raw, title), "%q has vanished", title)
			h.require(strings.Contains(page, finding), "the record view lacks %q", title)
		}
	}
	if !h.compared["allergies"] || !h.compared["unrecognised sections"] {
		t.Errorf("the summaries try too little: %v", h.compared)
	}
}
