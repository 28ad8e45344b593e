package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const pagePath, readmePath = "docs/benchmarks.md", "README.md"

func main() {
	write := flag.Bool("write", false, "update the manual instead of printing the page")
	flag.Parse()
	if flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: publish [-write] FOLDER [SECTION...]")
		os.Exit(2)
	}
	sections := flag.Args()[1:]
	if len(sections) == 0 {
		sections = allSections()
	}
	if err := publish(flag.Arg(0), sections, *write); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func publish(folder string, sections []string, write bool) error {
	page, err := os.ReadFile(pagePath)
	if err != nil {
		return err
	}
	r := newResults(os.DirFS(folder))
	tables := r.tables(string(page), sections)
	text, pageErr := fill(string(page), tables)
	readme, readmeErr := fillFile(readmePath, map[string]string{"headline": tables["headline"]})
	if err := errors.Join(r.err, pageErr, readmeErr); err != nil {
		return err
	}
	if write {
		folder = filepath.Dir(pagePath)
	}
	images := filepath.Join(folder, "images")
	if err := os.MkdirAll(images, 0o755); err != nil {
		return err
	}
	for name, svg := range r.charts {
		if err := os.WriteFile(filepath.Join(images, name+".svg"), []byte(svg), 0o644); err != nil {
			return err
		}
	}
	if write {
		return errors.Join(os.WriteFile(pagePath, []byte(text), 0o644), os.WriteFile(readmePath, []byte(readme), 0o644))
	}
	_, err = fmt.Print(text)
	return err
}

func fillFile(path string, tables map[string]string) (string, error) {
	old, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	return fill(string(old), tables)
}

var regionPattern = regexp.MustCompile(`(?s)<!-- table ([\w-]+) -->(.*?)<!-- end -->`)

// fill replaces each marked region of a page with the table of that name. Every region needs a table and every table a
// region, so that no figure stays on the page without its build.
func fill(page string, tables map[string]string) (filled string, err error) {
	used := map[string]bool{}
	filled = regionPattern.ReplaceAllStringFunc(page, func(region string) string {
		name := regionPattern.FindStringSubmatch(region)[1]
		table, found := tables[name]
		if !found {
			err = errors.Join(err, fmt.Errorf("there is no table %q", name))
		}
		used[name] = true
		return fmt.Sprintf("<!-- table %s -->\n\n%s\n\n<!-- end -->", name, strings.TrimSpace(table))
	})
	for name := range tables {
		if !used[name] {
			err = errors.Join(err, fmt.Errorf("the page has no region for the table %q", name))
		}
	}
	return filled, err
}
