package message

import (
	"bytes"
	"encoding/xml"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// plainSignatures are signatures as libraries write them: compact, with a prefix, indented, with empty elements.
func plainSignatures() []string {
	compact := `<Signature xmlns="http://www.w3.org/2000/09/xmldsig#">` + algorithms[0].signedInfo("ZA==") +
		"<SignatureValue>dg==\ndg==</SignatureValue><KeyInfo><X509Data><X509Certificate>Yw==</X509Certificate></X509Data></KeyInfo></Signature>"
	return []string{
		compact, regexp.MustCompile(`</?`).ReplaceAllString(compact, "${0}ds:"), strings.ReplaceAll(compact, "><", ">\n\t<"),
		regexp.MustCompile(`"></\w+>`).ReplaceAllString(compact, `" />`),
		`<Signature><SignatureValue>a</SignatureValue><SignatureValue/><SignedInfo><SignatureMethod Algorithm="a" x:Algorithm="b"/><SignatureMethod/></SignedInfo></Signature><`,
	}
}

func TestPlainSignaturesNeedNoReflection(t *testing.T) {
	for _, text := range plainSignatures() {
		if _, ok := readPlainSignature(text); !ok {
			t.Errorf("not read: %s", text)
		}
	}
}

// FuzzSignatureXML compares parsing and escaping with encoding/xml.
func FuzzSignatureXML(f *testing.F) {
	for _, text := range plainSignatures() {
		f.Add(text)
		for _, within := range []string{"&#13;", "\r\n", "<!-- -->", "<![CDATA[x]]>", "]]>", "<b>x</b>", "\xff", "\u00a0", "</b>"} {
			f.Add(strings.Replace(text, "Yw==", "Yw"+within+"==", 1))
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		var want xmlSignature
		err := xml.Unmarshal([]byte(text), &want)
		got, ok := readSignature([]byte(text))
		got.XMLName = want.XMLName
		if ok != (err == nil) || got != want {
			t.Errorf("read %+v, %t; want %+v, %v", got, ok, want, err)
		}
		escaped := bytes.NewBufferString("<a>")
		if err := xml.EscapeText(escaped, []byte(text)); err != nil || string(appendText([]byte("<a>"), text)) != escaped.String() {
			t.Errorf("escaped otherwise than %q: %v", escaped, err)
		}
		if stripped(text) != strings.Join(strings.Fields(text), "") {
			t.Error("white space is left")
		}
	})
}

// TestEditedSignaturesAreReadAlike moves, drops and adds tokens: few of a fuzzer's changes to bytes leave XML well-formed.
func TestEditedSignaturesAreReadAlike(t *testing.T) {
	random, token, plain := rand.New(rand.NewPCG(1, 2)), regexp.MustCompile(`<[^>]*>|[^<]+`), 0
	signatures := plainSignatures()
	for range 10_000 {
		tokens := token.FindAllString(signatures[random.IntN(len(signatures))], -1)
		for range 1 + random.IntN(2) {
			at, from := random.IntN(len(tokens)), random.IntN(len(tokens))
			switch text := tokens[at]; random.IntN(3) {
			case 0:
				tokens = slices.Insert(tokens, at, slices.Clone(tokens[from:min(from+1+random.IntN(6), len(tokens))])...)
			case 1:
				tokens[at] = ""
			case 2:
				const odd = "<>/:=\"' \n\r&]!?1a-"
				cut := random.IntN(len(text) + 1)
				tokens[at] = text[:cut] + string(odd[random.IntN(len(odd))]) + text[min(cut+random.IntN(2), len(text)):]
			}
		}
		text := strings.Join(tokens, "")
		if got, ok := readPlainSignature(text); ok {
			var want xmlSignature
			err := xml.Unmarshal([]byte(text), &want)
			got.XMLName = want.XMLName
			if err != nil || got != want {
				t.Fatalf("%q: read %+v, want %+v, %v", text, got, want, err)
			}
			plain++
		}
	}
	if plain < 1000 {
		t.Errorf("only %d were plain", plain)
	}
}
