package manual

import (
	"cmp"
	"io/fs"
	"path"
	"slices"
	"strings"

	"vertebra/api/web"
)

// book is the whole rendered manual. It does not change after it is loaded.
type book struct {
	pages    map[string]*page // by URL
	sections []section
}

// section lists the pages of one folder in the navigation.
type section struct {
	Title string
	Pages []web.Link
}

// load renders every page. Sections and pages are in the order in which the index pages list them, followed by the
// unlisted ones.
func load(files fs.FS) (*book, error) {
	b := &book{pages: map[string]*page{}}
	var pages []*page
	var indexes strings.Builder
	err := fs.WalkDir(files, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(file) != ".md" {
			return err
		}
		p, err := render(files, file)
		if err != nil {
			return err
		}
		b.pages[urlOf(file)], pages = p, append(pages, p)
		if path.Base(file) == indexFile {
			indexes.WriteString(string(p.HTML))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	position := func(p *page) int {
		if p.file == indexFile {
			return -1
		}
		before, _, _ := strings.Cut(indexes.String(), `<td><a href="`+urlOf(p.file))
		return len(before)
	}
	slices.SortStableFunc(pages, func(p, q *page) int { return cmp.Compare(position(p), position(q)) })
	for _, p := range pages {
		i := slices.IndexFunc(b.sections, func(s section) bool { return s.Title == p.section() })
		if i < 0 {
			i, b.sections = len(b.sections), append(b.sections, section{Title: p.section()})
		}
		b.sections[i].Pages = append(b.sections[i].Pages, web.Link{Text: p.title, URL: urlOf(p.file)})
	}
	return b, nil
}

// section returns the title of the section that lists the page.
func (p *page) section() string {
	switch folder := path.Dir(p.file); folder {
	case ".":
		return "Start here"
	case "deploy":
		return "Operations"
	default:
		return web.Capital(folder)
	}
}
