package recordview

import (
	"net/http"
	"strings"

	"vertebra/api/web"
)

// longestContent bounds the typed words in bytes: they become part of a sealed URL.
const longestContent = 200

// contentSearch is the search for words in the open record.
type contentSearch struct {
	panel[contentHit]
	Words string
	Total int
	// NotSearched are the sections in which the words may stand all the same, with the reason.
	NotSearched []web.Fact
}

type contentHit struct {
	Section, Date string
	Passages      []string
}

// findContent leads to the record with a search for the typed words, or without one where there are none.
func (v *view) findContent(w http.ResponseWriter, r *http.Request, s session, about string) {
	about, _, _ = strings.Cut(about, "\n")
	words := strings.Join(strings.Fields(r.PostFormValue("content")), " ")
	if len(words) > longestContent {
		v.notice(w, r, http.StatusBadRequest, web.Notice{Heading: "No search was made", Text: "That is too long. Search for a few words.",
			Next: web.Link{Text: "Back to the record", URL: r.URL.Path}})
		return
	}
	http.Redirect(w, r, s.seal(personPath, about+"\n"+words)+"#content", http.StatusSeeOther)
}

// searchContent searches a record. A summary that the person wants to be asked about is left out until it has been opened.
func searchContent(client web.Client, number, words string, summary summary) contentSearch {
	found := contentSearch{Words: words}
	if words == "" {
		return found
	}
	sections := ""
	if summary.MustAsk || summary.Failed() != nil {
		sections = "pointers,vaccinations,prescriptions,referrals,activities"
		found.NotSearched = []web.Fact{{Label: "summary", Values: []string{"It has not been opened"}}}
	}
	answer := client.Do(web.Request{Target: "/record-search/v1/Patient/" + number + query("_content", words, "sections", sections)})
	found.Calls, found.Total = []web.Answer{answer}, int(answer.Get("total").Int())
	for _, hit := range answer.Get("hits").Array() {
		found.Items = append(found.Items, contentHit{hit.Get("section").Str, hit.Get("date").Str, web.Texts(hit.Get("passages"))})
	}
	for _, refusal := range answer.Get("notSearched").Array() {
		found.NotSearched = append(found.NotSearched, web.Fact{Label: refusal.Get("section").Str, Values: []string{refusal.Get("reason").Str}})
	}
	return found
}
