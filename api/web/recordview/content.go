package recordview

import (
	"net/http"
	"strings"

	"vertebra/api/web"
)

// maxContentBytes bounds the typed words in bytes: they become part of a sealed URL.
const maxContentBytes = 200

// contentSearch is the search for words in the open record.
type contentSearch struct {
	panel[contentHit]
	Words string
	Total int
	// NotSearched lists the sections that were skipped, with the reasons.
	NotSearched []web.Fact
}

type contentHit struct {
	Section, Date      string
	Passages, Cautions []string
	// id is that of the resource, and Links lead to it.
	id    string
	Links []web.Link
}

// sectionPanels has the link to the panel of each section of the search that has one.
var sectionPanels = map[string]web.Link{
	"summary":       {Text: "See the summary", URL: "#summary"},
	"pointers":      {Text: "See records elsewhere", URL: "#pointers"},
	"vaccinations":  {Text: "See the vaccinations", URL: "#vaccinations"},
	"prescriptions": {Text: "See the prescriptions", URL: "#prescriptions"},
	"referrals":     {Text: "See referrals and bookings", URL: "#referrals"},
	"implants":      {Text: "See the implants", URL: "#implants"},
}

// linkHits links each hit to its result or documents, or else to its panel. The pointers must have their links. record is
// the NHS number and the reason, as person takes them.
func (p *personPage) linkHits(s session, record string) {
	for i := range p.Content.Items {
		hit := &p.Content.Items[i]
		if hit.Section == "results" {
			hit.Links = []web.Link{{Text: "Open the result", URL: s.seal(resultPath, hit.id+" "+record)}}
		}
		for _, one := range p.Pointers.Items {
			if hit.Section != "pointers" || one.id != hit.id {
				continue
			}
			for _, document := range one.Documents {
				hit.Links = append(hit.Links, document.Link)
			}
		}
		if link, ok := sectionPanels[hit.Section]; ok && hit.Links == nil {
			hit.Links = []web.Link{link}
		}
	}
}

// findContent redirects to the record with the submitted search words, which may be empty.
func (v *view) findContent(w http.ResponseWriter, r *http.Request, s session, about string) {
	about, _, _ = strings.Cut(about, "\n")
	words := strings.Join(strings.Fields(r.PostFormValue("content")), " ")
	if len(words) > maxContentBytes {
		v.notice(w, r, http.StatusBadRequest, web.Notice{Heading: "No search was made", Text: "That is too long. Search for a few words.",
			Next: web.Link{Text: "Back to the record", URL: r.URL.Path}})
		return
	}
	http.Redirect(w, r, s.seal(personPath, about+"\n"+words)+"#content", http.StatusSeeOther)
}

// searchContent searches a record. It skips a summary that needs the patient's permission until the user has opened it.
func searchContent(client web.Client, number, words string, summary summary) contentSearch {
	found := contentSearch{Words: words}
	if words == "" {
		return found
	}
	sections := ""
	if summary.MustAsk || summary.Failed() != nil {
		sections = "-summary"
		found.NotSearched = []web.Fact{{Label: "summary", Values: []string{"It has not been opened"}}}
	}
	resp := client.Do(web.Request{Target: "/record-search/v1/Patient/" + number + query("_content", words, "sections", sections)})
	found.Calls, found.Total = []web.Response{resp}, int(resp.Get("total").Int())
	for _, hit := range resp.Get("hits").Array() {
		found.Items = append(found.Items, contentHit{Section: hit.Get("section").Str, Date: hit.Get("date").Str,
			id: hit.Get("id").Str, Passages: web.Texts(hit.Get("passages")), Cautions: web.Texts(hit.Get("cautions"))})
	}
	for _, refusal := range resp.Get("notSearched").Array() {
		found.NotSearched = append(found.NotSearched, web.Fact{Label: refusal.Get("section").Str, Values: []string{refusal.Get("reason").Str}})
	}
	return found
}
