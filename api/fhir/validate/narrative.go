package validate

import (
	"slices"
	"strings"

	"golang.org/x/net/html"

	"vertebra/api/fhir"
)

// DropActiveNarratives removes the narratives that have active content, at any depth. It is for services that store
// a resource without checking it against FHIR's definitions.
func DropActiveNarratives(v *fhir.Value) {
	isActive := func(child *fhir.Value) bool {
		DropActiveNarratives(child)
		div := child.Get("div").Str()
		return div != "" && activeContent(div) != ""
	}
	v.Items = slices.DeleteFunc(v.Items, isActive)
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool { return isActive(p.Value) })
}

// activeContent describes the first active content in a narrative, or returns "" if it has none. All other markup is
// accepted, even if it is malformed.
//
// Clients show a narrative as HTML or as XHTML, which disagree about where CDATA sections and elements such as title
// end. Markup that one reads as text can be a script to the other, so a narrative with either is read in both ways.
func activeContent(div string) string {
	for _, cdata := range [...]bool{false, true} {
		if cdata && !strings.Contains(div, "<![CDATA[") {
			break
		}
		found, hasRawText := scanNarrative(div, cdata, true)
		if found == "" && hasRawText {
			found, _ = scanNarrative(div, cdata, false)
		}
		if found != "" {
			return found
		}
	}
	return ""
}

// scanNarrative reads a narrative with or without CDATA sections and HTML's elements of raw text. It also reports
// whether it met such an element.
func scanNarrative(div string, cdata, rawText bool) (found string, hasRawText bool) {
	tokens := html.NewTokenizer(strings.NewReader(div))
	tokens.AllowCDATA(cdata)
	for found == "" {
		switch tokens.Next() {
		case html.ErrorToken:
			return "", hasRawText
		case html.CommentToken, html.DoctypeToken:
			found = activeDeclaration(strings.ToLower(string(tokens.Raw())))
		case html.StartTagToken, html.SelfClosingTagToken:
			if !rawText {
				tokens.NextIsNotRawText()
			}
			name, more := tokens.TagName()
			switch localName(name) {
			case "script":
				found = "a script"
			case "form":
				found = "a form"
			case "frame", "frameset", "iframe", "fencedframe", "portal":
				found = "a frame"
			case "object", "embed", "applet":
				found = "an embedded object"
			case "noembed", "noframes", "noscript", "plaintext", "style", "textarea", "title", "xmp":
				hasRawText = true
			}
			for more && found == "" {
				var key, value []byte
				key, value, more = tokens.TagAttr()
				found = activeAttribute(localName(key), value)
			}
		}
	}
	return found, hasRawText
}

// localName returns a name without its namespace prefix.
func localName(name []byte) string {
	text := string(name)
	return text[strings.LastIndexByte(text, ':')+1:]
}

// activeDeclaration describes a comment or declaration that can load or hide a script in XHTML, or returns "".
func activeDeclaration(raw string) string {
	switch {
	case strings.HasPrefix(raw, "<?xml-stylesheet"), strings.HasPrefix(raw, "<!doctype") && strings.Contains(raw, "["):
		return "a style sheet instruction or an entity declaration"
	case raw == "<!-->", raw == "<!--->",
		strings.HasPrefix(raw, "<?") && !strings.HasSuffix(raw, "?>") && !strings.HasSuffix(raw, "/>"):
		return "a comment or an instruction whose end is ambiguous"
	}
	return ""
}

// activeAttribute describes an attribute that runs a script, or returns "".
func activeAttribute(name string, value []byte) string {
	const scriptLink = "a link that runs a script"
	switch name {
	case "href", "src", "action", "formaction", "data", "background", "poster":
		url := compactURL(value)
		isPage := strings.HasPrefix(url, "data:text/html") || strings.HasPrefix(url, "data:application/xhtml")
		if isPage || strings.HasPrefix(url, "javascript:") || strings.HasPrefix(url, "vbscript:") {
			return scriptLink
		}
	case "style", "content", "from", "to", "values": // a URL can be a part of these
		if strings.Contains(compactURL(value), "javascript:") {
			return scriptLink
		}
	default:
		if len(name) > len("on") && strings.HasPrefix(name, "on") {
			return "an event attribute"
		}
	}
	return ""
}

// compactURL returns a URL in lower case, without the spaces and control characters that browsers may ignore.
func compactURL(url []byte) string {
	return strings.Map(func(c rune) rune {
		if c <= ' ' {
			return -1
		}
		return c
	}, strings.ToLower(string(url)))
}
