package patientrecord

import (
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

// plainLines returns the text of an XHTML narrative, with a line for each paragraph, list item and table row. It accepts
// malformed markup, because an allergy must not be lost over a missing end tag.
func plainLines(div string) (lines []string) {
	var line strings.Builder
	endLine := func() {
		words := strings.Fields(strings.Map(printable, line.String()))
		if text := strings.Trim(strings.Join(words, " "), "| "); text != "" {
			lines = append(lines, text)
		}
		line.Reset()
	}
	tokens := html.NewTokenizer(strings.NewReader(div))
	tokens.AllowCDATA(true)
	for tokens.Next() != html.ErrorToken {
		tokens.NextIsNotRawText()
		token := tokens.Token()
		switch token.Type {
		case html.TextToken:
			line.WriteString(token.Data)
			continue
		case html.CommentToken:
			continue
		}
		switch starts := token.Type != html.EndTagToken; token.Data {
		case "a", "b", "i", "u", "em", "strong", "span", "small", "code", "sub":
		case "sup": // 10^9 must not become 109
			if starts {
				line.WriteByte('^')
			}
		case "td", "th":
			if starts {
				line.WriteString(" | ")
			}
		default:
			endLine()
		}
	}
	endLine()
	return lines
}
