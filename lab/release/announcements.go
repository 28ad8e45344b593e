package release

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// Announcements holds the texts in backquotes in the changelog's sections that are newer than the last release.
type Announcements []string

var (
	// releaseHeading matches the heading of a release's section, and codeSpan a text in backquotes.
	releaseHeading = regexp.MustCompile(`(?m)^## (\d+\.\d+)`)
	codeSpan       = regexp.MustCompile("`([^`]+)`")
)

// ReadAnnouncements reads the changelog and the list of releases of the repository at root.
func ReadAnnouncements(root string) (Announcements, error) {
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	if err != nil {
		return nil, err
	}
	list, err := os.ReadFile(filepath.Join(root, ".ci/releases.txt"))
	if err != nil {
		return nil, err
	}
	releases := strings.Split(strings.TrimSpace(string(list)), "\n")
	last, _, _ := strings.Cut(releases[len(releases)-1], " ")
	return ParseAnnouncements(string(changelog), strings.TrimSuffix(last, path.Ext(last)))
}

// ParseAnnouncements returns the announcements that precede the section of a release, such as "0.9".
func ParseAnnouncements(changelog, released string) (Announcements, error) {
	headings := releaseHeading.FindAllStringSubmatchIndex(changelog, -1)
	for _, heading := range headings {
		if changelog[heading[2]:heading[3]] != released {
			continue
		}
		var all Announcements
		for _, span := range codeSpan.FindAllStringSubmatch(changelog[headings[0][0]:heading[0]], -1) {
			all = append(all, strings.Join(strings.Fields(span[1]), " ")) // a span may be wrapped
		}
		return all, nil
	}
	return nil, fmt.Errorf("the changelog has no section for %s", released)
}

// Names reports whether an announcement contains a name, other than as part of a longer one.
func (a Announcements) Names(name string) bool {
	whole := regexp.MustCompile(`(?m)(^|[^\w-])` + regexp.QuoteMeta(name) + `($|[^\w/-])`)
	return whole.MatchString(strings.Join(a, "\n"))
}
