package clinical

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/html"
)

// Printable replaces a character that XML does not allow with a space.
func Printable(r rune) rune {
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

// Narrative is the content of an XHTML narrative.
type Narrative struct {
	// Blocks and lines have the same text. A row whose cells have line breaks is several lines.
	Blocks []Block
	lines  []line
	// Struck is set if text was left out because it was struck out.
	Struck bool
	// Damaged is set if the markup ends early, so that text may be missing.
	Damaged bool
	// withheld is set if the narrative has a GP summary's notice of withheld entries.
	withheld bool
}

// Text returns the lines of the narrative, separated by line breaks.
func (n Narrative) Text() string { return joinLines(n.lines) }

// SaysNothing reports whether the narrative has only headings, dates and statements such as "None recorded".
func (n Narrative) SaysNothing() bool { return saysNothing(n.lines) }

// Quotation is like Text, but omits the headings of a narrative that says nothing.
func (n Narrative) Quotation() string {
	if n.SaysNothing() {
		return joinLines(slices.DeleteFunc(slices.Clone(n.lines), line.isHeading))
	}
	return n.Text()
}

// withheldNoticeID is the ID of that notice.
const withheldNoticeID = "WithheldCREItemsHeaderStatement"

// element is an open XHTML element. Its flags include those of its ancestors.
type element struct {
	name            string
	struck, heading bool
}

// narrativeReader is the state of ReadNarrative. It uses the HTML tokenizer and not the HTML parser, which would read
// an empty XHTML element such as <del/> as striking out all that follows.
type narrativeReader struct {
	Narrative
	layout
	// open is the stack of open elements, and counts has their number by name.
	open   []element
	counts map[string]int
	// text is the current line. hasBody is set if any of it is outside a heading.
	text              strings.Builder
	hasBody, newTable bool
	// afterSuperscript is set from the end of a superscript until the next text.
	afterSuperscript bool
}

// ReadNarrative returns the text of an XHTML narrative, without what is struck out. It accepts malformed markup,
// because an allergy must not be lost over a missing end tag.
func ReadNarrative(div string) Narrative { return readNarrative(div, func(string, tokenRole) {}) }

// tokenRole says how a piece of markup differs from the plain text that remains when its tags are dropped.
type tokenRole uint8

const (
	ordinaryToken tokenRole = iota
	struckText
	superscriptStart
	digitAfterSuperscript
)

// readNarrative is like ReadNarrative, and also calls visit with each piece of the markup in turn.
func readNarrative(div string, visit func(raw string, role tokenRole)) Narrative {
	r := narrativeReader{open: []element{{}}, counts: map[string]int{}}
	tokens := html.NewTokenizer(strings.NewReader(div))
	tokens.AllowCDATA(true)
	for tokens.Next() != html.ErrorToken {
		tokens.NextIsNotRawText()
		size, role := len(tokens.Raw()), ordinaryToken
		switch token := tokens.Token(); token.Type {
		case html.TextToken:
			role = r.addText(token.Data)
		case html.StartTagToken, html.EndTagToken, html.SelfClosingTagToken:
			role = r.addTag(token)
		}
		visit(div[:size], role)
		div = div[size:]
	}
	visit(div, ordinaryToken)
	r.endLine()
	r.endRow()
	r.Damaged = div != "" || r.counts["div"] > 0
	return r.Narrative
}

func (r *narrativeReader) innermost() element { return r.open[len(r.open)-1] }

func (r *narrativeReader) addText(text string) (role tokenRole) {
	parent, visible := r.innermost(), strings.TrimSpace(text) != ""
	switch {
	case parent.name == "script" || parent.name == "style":
	case parent.struck:
		if visible {
			r.Struck, r.cellStruck, role = true, true, struckText
		}
		r.write(" ") // the text on both sides must not join into another word or number
	default:
		if r.afterSuperscript && strings.IndexFunc(text, unicode.IsDigit) == 0 {
			text, role = " "+text, digitAfterSuperscript
		}
		r.hasBody = r.hasBody || visible && !parent.heading
		r.write(text)
	}
	r.afterSuperscript = false
	return role
}

// write adds text to the current line and cell.
func (r *narrativeReader) write(text string) {
	r.text.WriteString(text)
	r.cell.WriteString(text)
}

func (r *narrativeReader) addTag(tag html.Token) (role tokenRole) {
	nested := r.counts["table"] > 1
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
		r.afterSuperscript = !starts
		if tag.Type == html.StartTagToken && !r.innermost().struck {
			r.write("^")
			role = superscriptStart
		}
	case "td", "th":
		if starts {
			r.text.WriteString(cellSeparator)
			r.startCell(nested)
		}
	default:
		r.endLine()
		r.newTable = r.newTable && name != "table" || starts && name == "table"
		if !nested && r.counts["table"] <= 1 {
			r.addBoundary(name)
		}
	}
	return role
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
	if text := strings.Trim(tidy(r.text.String()), "| "); text != "" {
		r.lines = append(r.lines, line{text: text, heading: !r.hasBody, firstRow: r.newTable})
		r.newTable = false
	}
	r.text.Reset()
	r.hasBody, r.afterSuperscript = false, false
	r.endParagraph()
}

// tidy reduces each run of white space and control characters to one space, and trims the text.
func tidy(text string) string { return strings.Join(strings.Fields(strings.Map(Printable, text)), " ") }

// joinLines returns the texts of lines, separated by line breaks.
func joinLines(lines []line) string {
	texts := make([]string, len(lines))
	for i, l := range lines {
		texts[i] = l.text
	}
	return strings.Join(texts, "\n")
}
