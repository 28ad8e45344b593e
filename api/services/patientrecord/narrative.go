package patientrecord

import (
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/net/html"

	"vertebra/api/fhir"
)

// narrative returns a FHIR Narrative with a paragraph for each text.
func narrative(texts []string) *fhir.Value {
	var div strings.Builder
	div.WriteString(`<div xmlns="http://www.w3.org/1999/xhtml">`)
	for _, text := range texts {
		div.WriteString("<p>" + strings.ReplaceAll(html.EscapeString(strings.Map(printable, text)), "\n", "<br/>") + "</p>")
	}
	return fhir.Object("status", "generated", "div", div.String()+"</div>")
}

// printable replaces a character that XML does not allow with a space.
func printable(r rune) rune {
	if r != '\n' && unicode.IsControl(r) || r == 0xfffe || r == 0xffff {
		return ' '
	}
	return r
}

// line is a paragraph, list item or table row of a narrative, as plain text. Cells are separated by cellSeparator.
type line struct {
	text string
	// heading is set if the markup presents the whole line as a heading, and firstRow if it starts a table.
	heading, firstRow bool
}

const cellSeparator = " | "

// plainText is the content of an XHTML narrative.
type plainText struct {
	lines []line
	// struck is set if text was left out because it was struck out.
	struck bool
	// withheld is set if the narrative has a GP summary's notice of withheld entries.
	withheld bool
}

// withheldNoticeID is the ID of that notice.
const withheldNoticeID = "WithheldCREItemsHeaderStatement"

// element is an open XHTML element. Its flags include those of its ancestors.
type element struct {
	name            string
	struck, heading bool
}

// narrativeReader is the state of readNarrative. It uses the HTML tokenizer and not the HTML parser, which would read
// an empty XHTML element such as <del/> as striking out all that follows.
type narrativeReader struct {
	plainText
	// open is the stack of open elements, and counts has their number by name.
	open   []element
	counts map[string]int
	// text is the current line. hasBody is set if any of it is outside a heading.
	text              strings.Builder
	hasBody, newTable bool
}

// readNarrative returns the text of an XHTML narrative, without what is struck out. It accepts malformed markup,
// because an allergy must not be lost over a missing end tag.
func readNarrative(div string) plainText {
	r := narrativeReader{open: []element{{}}, counts: map[string]int{}}
	tokens := html.NewTokenizer(strings.NewReader(div))
	tokens.AllowCDATA(true)
	for tokens.Next() != html.ErrorToken {
		tokens.NextIsNotRawText()
		switch token := tokens.Token(); token.Type {
		case html.TextToken:
			r.addText(token.Data)
		case html.StartTagToken, html.EndTagToken, html.SelfClosingTagToken:
			r.addTag(token)
		}
	}
	r.endLine()
	return r.plainText
}

func (r *narrativeReader) innermost() element { return r.open[len(r.open)-1] }

func (r *narrativeReader) addText(text string) {
	parent, visible := r.innermost(), strings.TrimSpace(text) != ""
	switch {
	case parent.name == "script" || parent.name == "style":
	case parent.struck:
		r.struck = r.struck || visible
		r.text.WriteByte(' ') // the text on both sides must not join into another word or number
	default:
		r.hasBody = r.hasBody || visible && !parent.heading
		r.text.WriteString(text)
	}
}

func (r *narrativeReader) addTag(tag html.Token) {
	name := tag.Data[strings.LastIndexByte(tag.Data, ':')+1:] // without a namespace prefix
	if tag.Type == html.EndTagToken {
		r.closeElement(name)
	} else {
		r.openElement(name, tag)
	}
	switch starts := tag.Type != html.EndTagToken; name {
	case "a", "b", "i", "u", "em", "strong", "span", "small", "code", "sub", "del", "s", "strike", "ins", "font", "big",
		"tt", "abbr", "acronym", "q", "cite", "dfn", "kbd", "samp", "var":
	case "sup": // 10^9 must not become 109
		if starts && !r.innermost().struck {
			r.text.WriteByte('^')
		}
	case "td", "th":
		if starts {
			r.text.WriteString(cellSeparator)
		}
	default:
		r.endLine()
		r.newTable = r.newTable && name != "table" || starts && name == "table"
	}
}

var (
	lineThrough = regexp.MustCompile(`(?i)\bline-through\b`)
	// strikeClass is the class that FHIR defines for narratives.
	strikeClass = regexp.MustCompile(`(?i)(^|\s)strikethrough(\s|$)`)
)

func (r *narrativeReader) openElement(name string, tag html.Token) {
	switch name {
	case "p", "li", "td", "th", "tr": // HTML lets these end with the start of the next
		if parent := r.innermost().name; parent == name || name == "tr" && (parent == "td" || parent == "th") {
			r.closeElement(name)
		}
	}
	e := r.innermost()
	e.name = name
	for _, a := range tag.Attr {
		r.withheld = r.withheld || a.Key == "id" && strings.EqualFold(a.Val, withheldNoticeID)
		e.struck = e.struck || a.Key == "style" && lineThrough.MatchString(a.Val) ||
			a.Key == "class" && strikeClass.MatchString(a.Val)
	}
	switch name {
	case "br", "hr", "img", "col":
		return
	case "del", "s", "strike":
		e.struck = true
	case "thead", "th", "caption", "h1", "h2", "h3", "h4", "h5", "h6":
		e.heading = true
	}
	if tag.Type == html.StartTagToken && name != "" {
		r.open = append(r.open, e)
		r.counts[name]++
	}
}

// closeElement closes the innermost element with a name, if there is one, and all that are still open inside it.
func (r *narrativeReader) closeElement(name string) {
	for count := r.counts[name]; count > 0 && r.counts[name] == count; {
		r.counts[r.innermost().name]--
		r.open = r.open[:len(r.open)-1]
	}
}

func (r *narrativeReader) endLine() {
	words := strings.Fields(strings.Map(printable, r.text.String()))
	if text := strings.Trim(strings.Join(words, " "), "| "); text != "" {
		r.lines = append(r.lines, line{text: text, heading: !r.hasBody, firstRow: r.newTable})
		r.newTable = false
	}
	r.text.Reset()
	r.hasBody = false
}

// joinLines returns the texts of lines, separated by line breaks.
func joinLines(lines []line) string {
	texts := make([]string, len(lines))
	for i, l := range lines {
		texts[i] = l.text
	}
	return strings.Join(texts, "\n")
}
