package manual

import (
	"fmt"
	"html/template"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"unicode"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"

	"vertebra/api/web"
)

// indexFile is the page that a folder's URL shows.
const indexFile = "README.md"

// page is a rendered Markdown file.
type page struct {
	file, title string
	// Contents links to the second-level headings.
	Contents []web.Link
	HTML     template.HTML
	passages []passage
}

// newMarkdown returns a converter that drops raw HTML. It aligns table cells with attributes, because the content
// security policy forbids inline styles.
func newMarkdown() goldmark.Markdown {
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	return goldmark.New(goldmark.WithExtensions(tables))
}

// parse returns the nodes of a Markdown text in document order, starting with the root. Each heading has an id.
func parse(source []byte) (nodes []ast.Node) {
	seen := map[string]int{}
	nodes = descendants(newMarkdown().Parser().Parse(text.NewReader(source)))
	for _, n := range nodes {
		if n.Kind() != ast.KindHeading {
			continue
		}
		id := anchor(plainText(n, source))
		if seen[id]++; seen[id] > 1 {
			id = fmt.Sprintf("%s-%d", id, seen[id]-1)
		}
		n.SetAttributeString("id", id)
	}
	return nodes
}

// render converts one file of the manual to HTML.
func render(files fs.FS, file string) (*page, error) {
	source, err := fs.ReadFile(files, file)
	if err != nil {
		return nil, err
	}
	p, nodes := &page{file: file, title: file}, parse(source)
	for _, n := range nodes {
		switch n := n.(type) {
		case *ast.Heading:
			switch id, _ := n.AttributeString("id"); n.Level {
			case 1:
				p.title = plainText(n, source)
			case 2:
				p.Contents = append(p.Contents, web.Link{Text: plainText(n, source), URL: fmt.Sprint("#", id)})
			}
		case *ast.Link:
			relink(files, file, source, n, &n.Destination)
		case *ast.Image:
			relink(files, file, source, n, &n.Destination)
		}
	}
	p.passages = passagesOf(urlOf(file), nodes[0], source)
	var html strings.Builder
	if err := newMarkdown().Renderer().Render(&html, source, nodes[0]); err != nil {
		return nil, err
	}
	// Wide blocks scroll, so they must be reachable by keyboard.
	focusable := strings.NewReplacer("<pre>", `<pre tabindex="0">`, "<table>", `<table tabindex="0">`)
	p.HTML = template.HTML(focusable.Replace(html.String()))
	return p, nil
}

// relink points a relative link at its target's URL. A link to a file that is not part of the manual becomes text that
// names the file.
func relink(files fs.FS, from string, source []byte, link ast.Node, destination *[]byte) {
	file, fragment, ok := resolve(from, string(*destination))
	if !ok {
		return
	}
	if info, err := fs.Stat(files, file); err == nil && !info.IsDir() {
		*destination = []byte((&url.URL{Path: urlOf(file), Fragment: fragment}).String())
		return
	}
	name, parent := path.Join("docs", file), link.Parent()
	note := name + " in the source"
	if !strings.HasSuffix(name, plainText(link, source)) { // keep a text that is more than the file's name
		note = " (" + note + ")"
		for link.HasChildren() {
			parent.InsertBefore(parent, link, link.FirstChild())
		}
	}
	parent.ReplaceChild(parent, link, ast.NewString([]byte(note)))
}

// resolve returns the file and the anchor that a link in the file from names. It returns false for an absolute link.
func resolve(from, link string) (file, fragment string, ok bool) {
	u, err := url.Parse(link)
	switch {
	case err != nil || u.IsAbs() || strings.HasPrefix(link, "/"):
		return "", "", false
	case u.Path == "":
		return from, u.Fragment, true
	}
	return path.Join(path.Dir(from), u.Path), u.Fragment, true
}

// urlOf returns the path at which a file is served.
func urlOf(file string) string {
	return path.Join(Path, strings.TrimSuffix(strings.TrimSuffix(file, indexFile), ".md"))
}

// anchor returns the id that GitHub gives a heading. Goldmark's own ids differ for underscores and accented letters.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

// plainText returns a node's text without markup.
func plainText(n ast.Node, source []byte) string {
	var b strings.Builder
	for _, n := range descendants(n) {
		if t, ok := n.(*ast.Text); ok {
			b.Write(t.Value(source))
		}
	}
	return b.String()
}

// descendants returns n and the nodes below it. Unlike a walk, the list stays valid while the tree changes.
func descendants(n ast.Node) []ast.Node {
	nodes := []ast.Node{n}
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		nodes = append(nodes, descendants(child)...)
	}
	return nodes
}
