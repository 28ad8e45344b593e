package xml

import (
	"encoding/xml"
	"strings"

	"vertebra/api/fhir"
)

// A narrative is XHTML, which JSON holds as a string. It is validated and then copied verbatim. Namespace prefixes are
// rejected, because their declarations might not be copied with it.

// maxAttributes limits the attributes of an XHTML element, and with it the quadratic check for duplicates.
const maxAttributes = 64

// narrative reads the div whose start tag was just read.
func (r *reader) narrative(start xml.StartElement) (*fhir.Value, *fhir.SyntaxError) {
	begin, declared := r.begin, false
	for _, a := range start.Attr {
		declared = declared || a.Name.Space == "" && a.Name.Local == "xmlns"
	}
	if !declared {
		return nil, r.fail("the namespace of XHTML is not declared here")
	}
	if e := r.checkXHTML(start); e != nil {
		return nil, e
	}
	for depth := 1; depth > 0; {
		token, e := r.next()
		if e != nil {
			return nil, e
		}
		switch token := token.(type) {
		case xml.StartElement:
			if depth++; depth > fhir.MaxDepth {
				return nil, r.fail("nested too deep")
			}
			if e := r.checkXHTML(token); e != nil {
				return nil, e
			}
		case xml.EndElement:
			depth--
		case xml.ProcInst:
			return nil, r.fail("an instruction within XHTML")
		}
	}
	return r.value(fhir.KindString, string(r.body[begin:r.decoder.InputOffset()]))
}

// checkXHTML rejects an element that is not XHTML, has a prefix or repeats an attribute.
func (r *reader) checkXHTML(start xml.StartElement) *fhir.SyntaxError {
	name, _, _ := strings.Cut(string(r.body[r.begin:r.decoder.InputOffset()]), start.Name.Local)
	if start.Name.Space != xhtmlSpace || name != "<" || len(start.Attr) > maxAttributes {
		return r.fail("not plain XHTML")
	}
	for i, a := range start.Attr {
		if a.Name.Space != "" && a.Name.Space != xmlSpace {
			return r.fail("not plain XHTML")
		}
		for _, before := range start.Attr[:i] {
			if before.Name == a.Name {
				return r.fail("an attribute comes twice")
			}
		}
	}
	return nil
}

// asNarrative validates a narrative from JSON for embedding in XML. It adds the namespace and the div, which some
// clients omit.
func asNarrative(v Version, text string) (string, *fhir.SyntaxError) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "<") {
		text = "<div>" + text + "</div>"
	}
	if rest, ok := strings.CutPrefix(text, "<div"); ok && !strings.Contains(text[:strings.IndexByte(text+">", '>')], "xmlns") {
		text = `<div xmlns="` + xhtmlSpace + `"` + rest
	}
	r := newReader(v, []byte(text))
	start, e := r.start()
	if e != nil {
		return "", e
	}
	if start == nil || start.Name != (xml.Name{Space: xhtmlSpace, Local: "div"}) {
		return "", r.fail("not a div of XHTML")
	}
	if _, e := r.narrative(*start); e != nil {
		return "", e
	}
	if more, e := r.token(); e != nil || more != nil {
		return "", r.fail("something follows the div")
	}
	return text, nil
}
