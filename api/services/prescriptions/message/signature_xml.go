package message

import (
	"bytes"
	"encoding/xml"
	"strings"
)

// xmlSignature holds the fields of an XML signature that verification needs.
type xmlSignature struct {
	XMLName         xml.Name `xml:"Signature"`
	SignatureMethod struct {
		Algorithm string `xml:",attr"`
	} `xml:"SignedInfo>SignatureMethod"`
	DigestMethod struct {
		Algorithm string `xml:",attr"`
	} `xml:"SignedInfo>Reference>DigestMethod"`
	DigestValue string `xml:"SignedInfo>Reference>DigestValue"`
	Value       string `xml:"SignatureValue"`
	Certificate string `xml:"KeyInfo>X509Data>X509Certificate"`
}

// readSignature parses an XML signature. A fast path handles the plain XML that signing libraries write, and leaves all
// other input, and so every rejection, to encoding/xml. FuzzSignatureXML checks that both agree.
func readSignature(raw []byte) (xmlSignature, bool) {
	if x, ok := readPlainSignature(string(raw)); ok {
		return x, true
	}
	var x xmlSignature
	err := xml.Unmarshal(raw, &x)
	return x, err == nil
}

// plainDepth is the nesting limit of the fast path.
const plainDepth = 8

// readPlainSignature reads XML in ASCII without declaration, comment, reference, CDATA or carriage return. It returns false for any
// other, and leaves XMLName empty.
func readPlainSignature(s string) (x xmlSignature, ok bool) {
	if !strings.HasPrefix(s, "<") || !onlyOf(s, plainXML) {
		return x, false
	}
	var open, local [plainDepth]string // the elements' names with and without prefix
	for depth := 0; ; {
		text, rest, found := strings.Cut(s, "<")
		if !found {
			return x, false
		}
		field := x.textAt(local[:depth])
		if rest, ends := strings.CutPrefix(rest, "/"); ends {
			name, rest, found := strings.Cut(rest, ">")
			if depth--; !found || depth < 0 || name != open[depth] {
				return x, false
			}
			if field != nil {
				*field = text
			}
			s = rest
			if depth == 0 {
				return x, true
			}
			continue
		}
		if field != nil || depth == plainDepth { // mixed content, or nested too deeply
			return x, false
		}
		open[depth], local[depth], s = cutName(rest)
		if depth++; local[depth-1] == "" || local[0] != "Signature" {
			return x, false
		}
		if s, ok = cutAttributes(s, x.algorithmAt(local[:depth])); !ok {
			return x, false
		}
		if s, ok = strings.CutPrefix(s, ">"); ok {
			continue
		}
		if s, ok = strings.CutPrefix(s, "/>"); !ok || depth == 1 {
			return x, false
		}
		if field := x.textAt(local[:depth]); field != nil {
			*field = ""
		}
		depth--
	}
}

// textAt returns the field that receives the text of the element at a path, or nil.
func (s *xmlSignature) textAt(path []string) *string {
	switch {
	case len(path) == 2 && path[1] == "SignatureValue":
		return &s.Value
	case len(path) == 4 && [3]string(path[1:]) == [3]string{"SignedInfo", "Reference", "DigestValue"}:
		return &s.DigestValue
	case len(path) == 4 && [3]string(path[1:]) == [3]string{"KeyInfo", "X509Data", "X509Certificate"}:
		return &s.Certificate
	}
	return nil
}

// algorithmAt returns the field that receives the Algorithm attribute of the element at a path, or nil.
func (s *xmlSignature) algorithmAt(path []string) *string {
	switch {
	case len(path) == 3 && [2]string(path[1:]) == [2]string{"SignedInfo", "SignatureMethod"}:
		return &s.SignatureMethod.Algorithm
	case len(path) == 4 && [3]string(path[1:]) == [3]string{"SignedInfo", "Reference", "DigestMethod"}:
		return &s.DigestMethod.Algorithm
	}
	return nil
}

// cutName consumes an alphanumeric name with an optional prefix. local is empty if there is no name.
func cutName(s string) (name, local, rest string) {
	start, end := 0, 0
	for ; end < len(s); end++ {
		c := s[end]
		if c == ':' && start == 0 && end > 0 {
			start = end + 1
		} else if (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9' || end == start) {
			break
		}
	}
	return s[:end], s[start:end], s[end:]
}

// cutAttributes cuts the attributes of a start tag, and sets algorithm if that is among them.
func cutAttributes(s string, algorithm *string) (rest string, ok bool) {
	for {
		rest = strings.TrimLeft(s, " \t\n")
		if len(rest) == len(s) || strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, ">") {
			return rest, true
		}
		_, local, rest := cutName(rest)
		rest, begins := strings.CutPrefix(rest, `="`)
		value, rest, ends := strings.Cut(rest, `"`)
		if local == "" || !begins || !ends || strings.Contains(value, "<") {
			return "", false
		}
		if local == "Algorithm" && algorithm != nil {
			*algorithm = value
		}
		s = rest
	}
}

// The classes of bytes, a bit each.
const (
	plainXML  = 1 << iota // accepted by readPlainSignature
	unescaped             // needs no escaping in XML text
	unspaced              // not white space
)

// classes holds the class bits of each byte.
var classes = func() (of [256]uint8) {
	for c := ' '; c <= '~'; c++ {
		for class, without := range map[uint8]string{plainXML: "&]", unescaped: `&<>"'`, unspaced: " "} {
			if !strings.ContainsRune(without, c) {
				of[c] |= class
			}
		}
	}
	of['\t'], of['\n'] = plainXML, plainXML
	return of
}()

func onlyOf(s string, class uint8) bool {
	for i := range len(s) {
		class &= classes[s[i]]
	}
	return class != 0
}

// appendText appends text as xml.EscapeText writes it.
func appendText(out []byte, text string) []byte {
	if onlyOf(text, unescaped) {
		return append(out, text...)
	}
	escaped := bytes.NewBuffer(out)
	_ = xml.EscapeText(escaped, []byte(text)) // writing to a Buffer cannot fail
	return escaped.Bytes()
}

// stripped removes white space, which base64 in XML may have anywhere.
func stripped(s string) string {
	if onlyOf(s, unspaced) {
		return s
	}
	return strings.Join(strings.Fields(s), "")
}
