package notices

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Format returns the legal texts of modules. Texts that differ only in spacing appear once, below all their sources.
func Format(modules []Module) string {
	type section struct{ sources, text string }
	var sections []*section
	byWords := map[string]*section{}
	for _, m := range modules {
		for _, name := range slices.Sorted(maps.Keys(m.Files)) {
			words := strings.Join(strings.Fields(m.Files[name]), " ")
			if byWords[words] == nil {
				byWords[words] = &section{text: strings.Trim(strings.ReplaceAll(m.Files[name], "\r", ""), "\n")}
				sections = append(sections, byWords[words])
			}
			byWords[words].sources += fmt.Sprintf("%s: %s\n", strings.TrimSpace(m.Path+" "+m.Version), name)
		}
	}
	var out strings.Builder
	rule := strings.Repeat("=", 80)
	for _, s := range sections {
		fmt.Fprintf(&out, "\n%s\n%s%[1]s\n\n%[3]s\n", rule, s.sources, s.text)
	}
	return out.String()
}
