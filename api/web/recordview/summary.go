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

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

const summariesPath = "/summary-care-record/FHIR/R4"

// grounds maps each basis for opening a summary that needs permission to the reason recorded in the audit log.
var grounds = map[string]string{
	"agreed":    "record view: the person agreed to the summary being viewed",
	"emergency": "record view: emergency, the person could not be asked",
}

// summary holds a person's summary records, newest first. There can be several after a merge.
type summary struct {
	panel[summaryDocument]
	// WholeRecord is the response with every summary that counts. If Partial is set, it failed or withheld them, and only
	// the newest is shown.
	WholeRecord []web.Response
	Partial     bool
	// Exists is set if the patient has a summary. MustAsk is set if the user must give a reason to open it.
	Exists, MustAsk bool
	// Allergies lists the recorded allergies. AllergyNote is a statement such as "no known allergies".
	Allergies   []string
	AllergyNote string
}

// AllCalls returns the responses behind the panel.
func (s summary) AllCalls() []web.Response { return slices.Concat(s.Calls, s.WholeRecord) }

// summaryDocument is one summary record, section by section.
type summaryDocument struct {
	Date     string
	Sections []section
}

// section is a titled narrative, reduced to paragraphs and tables of plain text.
type section struct {
	Title  string
	Blocks []block
	// Damaged is set if the narrative is malformed, so that Blocks may be incomplete.
	Damaged bool
	// Struck is set if text was left out because it was struck out.
	Struck bool
}

// block is a paragraph or a table.
type block struct {
	Text string
	Head []string
	Rows [][]string
}

// struckCell stands for a table cell all of whose text is struck out, so that its row is not read as complete.
const struckCell = "(struck-out text left out)"

var (
	lineThrough   = regexp.MustCompile(`(?i)\bline-through\b`)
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

// readSummary fetches the summary that findSummary located, and then any others that count. The summary service returns
// only the newest, so those come from the whole record.
func readSummary(client web.Client, found web.Response, ground string, restricted bool) (s summary) {
	s.Calls = []web.Response{found}
	references := found.Resources("DocumentReference")
	if s.Exists = len(references) > 0; !s.Exists {
		return s
	}
	if s.MustAsk = needsPermission(references[0]) && ground == ""; s.MustAsk {
		return s
	}
	reason := map[string]string{"Vertebra-Reason": cmp.Or(grounds[ground], client.Header["Vertebra-Reason"])}
	number := found.Get(`entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str
	newest := client.Do(web.Request{Header: reason, Target: summariesPath + "/Bundle" + query(
		"composition.identifier", references[0].Get("masterIdentifier.value").Str,
		"composition.subject:Patient.identifier", numberSystem+number)})
	// A summary that was replaced between the two calls must not read as "no allergies".
	newest.Cut = newest.Cut || newest.OK() && len(newest.Resources("Composition")) == 0
	s.Calls = append(s.Calls, newest)
	if !newest.OK() {
		return s
	}
	whole := client.Do(web.Request{Header: reason, Target: wholeRecordPath + number + "/$everything?_type=Bundle"})
	documents := whole.Resources("Bundle")
	if s.WholeRecord, s.Partial = []web.Response{whole}, !whole.OK() || len(documents) == 0; s.Partial {
		documents = []gjson.Result{gjson.ParseBytes(newest.Body)}
	}
	for _, document := range documents {
		s.addDocument(web.Response{Body: []byte(document.Raw)}, restricted)
	}
	return s
}

// addDocument adds a summary record. For a restricted patient it keeps only allergies and medicines, because other
// sections name the practice.
func (s *summary) addDocument(bundle web.Response, restricted bool) {
	composition := bundle.Get(`entry.#(resource.resourceType=="Composition").resource`)
	document := summaryDocument{Date: composition.Get("date").Str}
	for pending := composition.Get("section").Array(); len(pending) > 0; {
		one := pending[0]
		pending = append(one.Get("section").Array(), pending[1:]...)
		part := readNarrative(one.Get("text.div").Str)
		part.Title = cmp.Or(one.Get("title").Str, "Without a title")
		allergies := allergyTitle.MatchString(part.Title + web.Concept(one.Get("code")))
		if allergies {
			s.noteAllergies(part)
		}
		if !restricted || allergies || medicineTitle.MatchString(part.Title) {
			document.Sections = append(document.Sections, part)
		}
	}
	for _, allergy := range bundle.Resources("AllergyIntolerance") {
		if status := allergy.Get("verificationStatus.coding.0.code").Str; status != "refuted" && status != "entered-in-error" {
			s.noteAllergies(section{Blocks: []block{{Text: cmp.Or(web.Concept(allergy.Get("code")), "An allergy without a name")}}})
		}
	}
	s.Items = append(s.Items, document)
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
			lines = append(lines, web.Join(", ", slices.DeleteFunc(slices.Clone(row), isStruckOrEmpty)...))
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

func isStruckOrEmpty(cell string) bool { return cell == "" || cell == struckCell }

// strikesOut reports whether an element strikes out its content. The class is the one that FHIR defines.
func strikesOut(e xml.StartElement) bool {
	return slices.Contains([]string{"del", "s", "strike"}, strings.ToLower(e.Name.Local)) ||
		slices.ContainsFunc(e.Attr, func(a xml.Attr) bool {
			name, words := strings.ToLower(a.Name.Local), strings.Fields(strings.ToLower(a.Value))
			return name == "style" && lineThrough.MatchString(a.Value) ||
				name == "class" && slices.Contains(words, "strikethrough")
		})
}

// inlineTags are the elements that do not end a paragraph or a word.
var inlineTags = []string{"a", "b", "i", "u", "em", "strong", "span", "small", "code", "del", "s", "strike", "ins", "font"}

// readNarrative reduces XHTML to paragraphs and tables, without what is struck out. No tag or attribute of it reaches a
// page.
func readNarrative(div string) (s section) {
	decoder := xml.NewDecoder(strings.NewReader(div))
	decoder.Strict, decoder.AutoClose, decoder.Entity = false, xml.HTMLAutoClose, xml.HTMLEntity
	var text strings.Builder
	var row []string
	// depth counts open tables: one within a cell becomes that cell's text.
	depth, headings := 0, true
	// struck counts the open elements from the outermost that strikes out. lost is set if text lacks struck-out words.
	struck, lost := 0, false
	taken := func() string {
		defer text.Reset()
		lost = false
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
			if struck > 0 && strings.TrimSpace(string(t)) != "" {
				s.Struck, lost, t = true, true, []byte(" ") // the text on both sides must not join into another number
			}
			text.Write(t)
			continue
		case xml.StartElement:
			tag = strings.ToLower(t.Name.Local)
			if struck > 0 || strikesOut(t) {
				struck++
			}
		case xml.EndElement: // the decoder supplies any that are missing
			tag, ends, struck = strings.ToLower(t.Name.Local), true, max(struck-1, 0)
		}
		switch {
		case tag == "" || slices.Contains(inlineTags, tag):
		case tag == "sup" && !ends && struck == 0: // 10^9 must not become 109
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
			if lost && strings.TrimSpace(text.String()) == "" {
				text.WriteString(struckCell)
			}
			row, headings = append(row, taken()), headings && tag == "th"
		case depth == 1 && ends && tag == "tr" && slices.Contains(row, struckCell) &&
			!slices.ContainsFunc(row, func(cell string) bool { return !isStruckOrEmpty(cell) }):
			row, headings = nil, true
		case depth == 1 && ends && tag == "tr" && len(row) > 0:
			if last := len(s.Blocks) - 1; headings || last < 0 || s.Blocks[last].Text != "" {
				s.Blocks = append(s.Blocks, block{})
			}
			table := &s.Blocks[len(s.Blocks)-1]
			if headings {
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
