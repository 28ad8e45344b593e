package recordview

import (
	"cmp"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/web"
)

const summariesPath = "/summary-care-record/FHIR/R4"

// grounds maps each basis for opening a summary that needs permission to the reason recorded in the audit log.
var grounds = map[string]string{
	"agreed":    "record view: the person agreed to the summary being viewed",
	"emergency": "record view: emergency, the person could not be asked",
}

// summary is a person's summary record, section by section.
type summary struct {
	panel[section]
	// Exists is set if the patient has a summary. MustAsk is set if the user must give a reason to open it.
	Exists, MustAsk bool
	Date            string
	// Allergies lists the recorded allergies. AllergyNote is a statement such as "no known allergies".
	Allergies   []string
	AllergyNote string
}

// section is a titled narrative, reduced to paragraphs and tables of plain text.
type section struct {
	Title  string
	Blocks []block
	// Damaged is set if the narrative is malformed, so that Blocks may be incomplete.
	Damaged bool
}

// block is a paragraph or a table.
type block struct {
	Text string
	Head []string
	Rows [][]string
}

var (
	allergyTitle  = regexp.MustCompile(`(?i)allerg|adverse`)
	medicineTitle = regexp.MustCompile(`(?i)medic(ation|ine)`)
	// noAllergy matches only a whole statement of absence: "no known drug allergies, but latex" is an alarm.
	noAllergy = regexp.MustCompile(`(?i)^(no known (\w+ )?allerg(y|ies)|no relevant information available( for this category)?|none( known| recorded)?)\.?$`)
)

func findSummary(subject string) web.Request {
	return web.Request{Target: summariesPath + "/DocumentReference" + query("patient", subject)}
}

// openSummary handles both forms on the record page: the reason for opening a summary, and the content search.
func (v *view) openSummary(w http.ResponseWriter, r *http.Request, s session, about string) {
	if r.PostFormValue("ground") == "" {
		v.findContent(w, r, s, about)
		return
	}
	about, words, _ := strings.Cut(about, "\n")
	number, _, _ := strings.Cut(about, " ")
	if ground := r.PostFormValue("ground"); grounds[ground] != "" {
		number += " " + ground
	}
	http.Redirect(w, r, s.seal(personPath, number+"\n"+words), http.StatusSeeOther)
}

// readSummary fetches the summary that findSummary located. For a restricted patient it keeps only allergies and
// medicines, because other sections name the practice.
func readSummary(client web.Client, found web.Response, ground string, restricted bool) (s summary) {
	s.Calls = []web.Response{found}
	references := found.Resources("DocumentReference")
	if s.Exists = len(references) > 0; !s.Exists {
		return s
	}
	if s.MustAsk = needsPermission(references[0]) && ground == ""; s.MustAsk {
		return s
	}
	bundle := client.Do(web.Request{Header: map[string]string{"Vertebra-Reason": cmp.Or(grounds[ground], client.Header["Vertebra-Reason"])},
		Target: summariesPath + "/Bundle" + query("composition.identifier", references[0].Get("masterIdentifier.value").Str,
			"composition.subject:Patient.identifier", numberSystem+found.Get(`entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str)})
	compositions := bundle.Resources("Composition")
	if bundle.OK() && len(compositions) == 0 { // replaced between the two calls, which must not read as "no allergies"
		bundle.Cut = true
	}
	if s.Calls = append(s.Calls, bundle); !bundle.OK() {
		return s
	}
	s.Date = compositions[0].Get("date").Str
	for pending := compositions[0].Get("section").Array(); len(pending) > 0; {
		one := pending[0]
		pending = append(one.Get("section").Array(), pending[1:]...)
		part := readNarrative(one.Get("text.div").Str)
		part.Title = cmp.Or(one.Get("title").Str, "Without a title")
		allergies := allergyTitle.MatchString(part.Title + web.Concept(one.Get("code")))
		if allergies {
			s.noteAllergies(part)
		}
		if !restricted || allergies || medicineTitle.MatchString(part.Title) {
			s.Items = append(s.Items, part)
		}
	}
	for _, allergy := range bundle.Resources("AllergyIntolerance") {
		if status := allergy.Get("verificationStatus.coding.0.code").Str; status != "refuted" && status != "entered-in-error" {
			s.noteAllergies(section{Blocks: []block{{Text: cmp.Or(web.Concept(allergy.Get("code")), "An allergy without a name")}}})
		}
	}
	return s
}

// noteAllergies records each paragraph and table row of a section as an allergy, using the Description column if there
// is one.
func (s *summary) noteAllergies(part section) {
	var lines []string
	for _, b := range part.Blocks {
		lines = append(lines, b.Text)
		if len(b.Head) == 1 && len(b.Rows) == 0 { // a heading without rows is the content
			lines = append(lines, b.Head[0])
		}
		column := slices.IndexFunc(b.Head, func(head string) bool { return strings.EqualFold(head, "Description") })
		for _, row := range b.Rows {
			if column >= 0 && len(row) == len(b.Head) && row[column] != "" {
				row = row[column : column+1]
			}
			lines = append(lines, web.Join(", ", row...))
		}
	}
	if part.Damaged {
		lines = append(lines, "There may be more: this part of the summary is damaged")
	}
	for _, line := range lines {
		switch {
		case noAllergy.MatchString(line):
			s.AllergyNote = line
		case line != "" && !slices.Contains(s.Allergies, line):
			s.Allergies = append(s.Allergies, line)
		}
	}
}

// readNarrative reduces XHTML to paragraphs and tables. No tag or attribute of it reaches a page.
func readNarrative(div string) (s section) {
	decoder := xml.NewDecoder(strings.NewReader(div))
	decoder.Strict, decoder.AutoClose, decoder.Entity = false, xml.HTMLAutoClose, xml.HTMLEntity
	var text strings.Builder
	var row []string
	// depth counts open tables: one within a cell becomes that cell's text.
	depth, headings := 0, true
	taken := func() string {
		defer text.Reset()
		return strings.Join(strings.Fields(text.String()), " ")
	}
	paragraph := func(words string) {
		if words != "" {
			s.Blocks = append(s.Blocks, block{Text: words})
		}
	}
	for {
		token, err := decoder.Token()
		if err != nil {
			paragraph(web.Join(", ", append(row, taken())...))
			s.Damaged = !errors.Is(err, io.EOF)
			return s
		}
		var tag string
		var ends bool
		switch t := token.(type) {
		case xml.CharData:
			text.Write(t)
			continue
		case xml.StartElement:
			tag = strings.ToLower(t.Name.Local)
		case xml.EndElement:
			tag, ends = strings.ToLower(t.Name.Local), true
		}
		switch {
		case tag == "" || slices.Contains([]string{"a", "b", "i", "u", "em", "strong", "span", "small", "code"}, tag):
		case tag == "sup" && !ends: // 10^9 must not become 109
			text.WriteByte('^')
		case tag == "sup", tag == "sub":
		case tag == "table" && !ends:
			if depth++; depth == 1 {
				paragraph(taken())
			}
		case tag == "table":
			if depth--; depth == 0 {
				paragraph(web.Join(", ", append(row, taken())...))
				row = nil
			}
		case depth == 0, depth == 1 && tag == "caption":
			paragraph(taken())
		case depth == 1 && ends && (tag == "td" || tag == "th"):
			row, headings = append(row, taken()), headings && tag == "th"
		case depth == 1 && ends && tag == "tr" && len(row) > 0:
			if last := len(s.Blocks) - 1; headings || last < 0 || s.Blocks[last].Text != "" {
				s.Blocks = append(s.Blocks, block{})
			}
			if table := &s.Blocks[len(s.Blocks)-1]; headings {
				table.Head = row
			} else {
				table.Rows = append(table.Rows, row)
			}
			row, headings = nil, true
		default:
			text.WriteByte(' ')
		}
	}
}
