package manual

import (
	"fmt"
	"strings"

	"github.com/yuin/goldmark/ast"
	tableast "github.com/yuin/goldmark/extension/ast"
)

// passage is the plain text between one heading and the next. It is the unit that a search returns.
type passage struct {
	URL, Heading string
	text         string
}

// passagesOf splits a parsed page at its headings.
func passagesOf(url string, root ast.Node, source []byte) (passages []passage) {
	for n := root.FirstChild(); n != nil; {
		p := passage{URL: url}
		if heading, ok := n.(*ast.Heading); ok {
			id, _ := n.AttributeString("id")
			if heading.Level > 1 {
				p.URL += fmt.Sprint("#", id)
			}
			p.Heading, n = plainText(n, source), n.NextSibling()
		}
		var text strings.Builder
		for ; n != nil && n.Kind() != ast.KindHeading; n = n.NextSibling() {
			writeText(&text, n, source)
		}
		p.text = strings.Join(strings.Fields(text.String()), " ")
		passages = append(passages, p)
	}
	return passages
}

// writeText writes the visible text of a node, including its code. It separates table cells with dots.
func writeText(w *strings.Builder, n ast.Node, source []byte) {
	if n.Type() == ast.TypeBlock {
		w.WriteByte(' ')
	}
	switch n := n.(type) {
	case *ast.Image:
		return
	case *ast.Text:
		w.Write(n.Value(source))
		if n.SoftLineBreak() || n.HardLineBreak() {
			w.WriteByte(' ')
		}
	case *ast.String:
		w.Write(n.Value)
	case *ast.AutoLink:
		w.Write(n.Label(source))
	case *ast.FencedCodeBlock, *ast.CodeBlock:
		w.Write(n.Lines().Value(source))
	}
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		writeText(w, child, source)
	}
	if n.Kind() == tableast.KindTableCell && n.HasChildren() {
		w.WriteString(" ·")
	}
}
