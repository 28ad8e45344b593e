package console

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/web"
)

// maxVersions is how many versions the page lists.
const maxVersions = 100

// versionsPage is the body of the page "versions".
type versionsPage struct {
	Number, Problem, Command string
	// Answer is nil until a question was asked.
	Answer *web.Answer
	Name   string
	// Restricted says that only the labels of changes are shown, because a version of the record is restricted.
	Restricted bool
	Versions   []version
	Total      int
}

// version is one of a person's record, with how it differs from the one before.
type version struct {
	Number, When string
	Changes      []difference
	// First says that no earlier one is kept.
	First bool
}

type difference struct{ Label, Was, Now string }

// versions shows what each kept version of a person's record changed.
func (c *Console) versions(w http.ResponseWriter, r *http.Request) {
	p, status := versionsPage{Number: r.PostFormValue("number")}, http.StatusOK
	switch number, ok := fhir.ReadNumber(p.Number); {
	case r.Method != http.MethodPost:
	case !ok:
		p.Problem, status = notANumber, http.StatusBadRequest
	default:
		answer := c.call(r, "/admin/v1/history", map[string]string{"nhsNumber": string(number)}, nil)
		p.Answer, status, p.Command = &answer, answer.Status, command(r, "echo "+string(number)+" | vertebra history")
		if answer.OK() {
			p.read(answer)
		}
	}
	c.pages.Render(w, status, "versions", c.page(r, "Versions of a record", versionsPath, p))
}

// read takes a Bundle of type history, which has the newest version first.
func (p *versionsPage) read(history web.Answer) {
	entries := history.Get("entry").Array()
	details := make([][]web.Fact, len(entries))
	for i, entry := range entries {
		written, _ := time.Parse(time.RFC3339, entry.Get("response.lastModified").Str) // the node's own
		person := web.Patient{Result: entry.Get("resource"), Now: written}
		if p.Restricted = p.Restricted || person.Restricted(); i == 0 {
			p.Name = person.Name()
		}
		details[i] = append([]web.Fact{
			{Label: "Name", Values: []string{person.Name()}}, {Label: "Born", Values: []string{person.Born()}},
			{Label: "Gender", Values: []string{person.Gender()}}, {Label: "Died", Values: []string{person.Died()}},
			{Label: "Confidentiality", Values: []string{person.Get("meta.security.0.display").Str}},
		}, person.Facts()...)
	}
	if p.Total = len(entries); p.Restricted {
		p.Name = "a restricted record"
	}
	for i, entry := range entries[:min(len(entries), maxVersions)] {
		v := version{Number: strings.Trim(entry.Get("response.etag").Str, `W/"`), When: utc(entry.Get("response.lastModified").Str), First: i == len(entries)-1}
		for k := 0; k < len(details[i]) && !v.First; k++ {
			if now, was := details[i][k], details[i+1][k]; !slices.Equal(now.Values, was.Values) {
				d := difference{Label: now.Label}
				if !p.Restricted {
					d.Was, d.Now = web.Join("; ", was.Values...), web.Join("; ", now.Values...)
				}
				v.Changes = append(v.Changes, d)
			}
		}
		p.Versions = append(p.Versions, v)
	}
}
