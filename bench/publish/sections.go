package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// buildsTable is the region that names the build of each section.
const buildsTable = "builds"

// sectionTables has the tables of each published section of bench/figures, by the names of their regions.
var sectionTables = map[string]map[string]func(*results) string{
	"centres": {"reference": (*results).reference, "reference-reads": (*results).referenceReads},
	"distances": {
		"headline": (*results).headline, "bare": (*results).bare, "distances": (*results).distances,
		"pauses": (*results).pauses,
	},
	"faults":     {"faults": (*results).faults},
	"five":       {"five": (*results).five},
	"isolation":  {"isolation": (*results).isolation},
	"peers":      {"peers": (*results).peers},
	"plan":       {"plan": (*results).plan},
	"population": {"population": (*results).population},
	"repair":     {"repair": (*results).repair},
	"writes":     {"writes": (*results).writes},
	"years":      {"costs": (*results).costs},
}

func allSections() []string { return slices.Sorted(maps.Keys(sectionTables)) }

// tables returns all tables by the names of their regions. Those of the measured sections come from the results. The
// others come from the page, and keep the build that it names for them.
func (r *results) tables(page string, measured []string) map[string]string {
	for _, section := range measured {
		if sectionTables[section] == nil {
			r.err = errors.Join(r.err, fmt.Errorf("there is no section %q; choose from %v", section, allSections()))
		}
	}
	published := map[string]string{}
	for _, region := range regionPattern.FindAllStringSubmatch(page, -1) {
		published[region[1]] = region[2]
	}
	tables, builds := map[string]string{}, newTable("section", "release", "commit", "Go")
	for _, section := range allSections() {
		isMeasured := slices.Contains(measured, section)
		for name, table := range sectionTables[section] {
			tables[name] = published[name]
			if isMeasured {
				tables[name] = table(r)
			}
		}
		if isMeasured {
			r.addBuild(builds, section)
		} else {
			r.keepBuild(builds, section, published[buildsTable])
		}
	}
	tables[buildsTable] = builds.String()
	return tables
}

// versionPattern matches the output of `vertebra version` for a commit without changes.
var versionPattern = regexp.MustCompile(`^vertebra v(\S+) ([0-9a-f]{8})[0-9a-f]* \S+\ngo(\S+) `)

// addBuild adds a row for the program that was measured. bench/figures keeps the results of only one program in a folder.
func (r *results) addBuild(builds *table, section string) {
	version := versionPattern.FindStringSubmatch(r.text("version.txt"))
	if version == nil {
		r.err = errors.Join(r.err, fmt.Errorf("%s: version.txt must name a commit without changes", section))
		return
	}
	builds.row("`"+section+"`", version[1], version[2], version[3])
}

// keepBuild copies a section's row from the published table of builds.
func (r *results) keepBuild(builds *table, section, published string) {
	for row := range strings.Lines(published) {
		if strings.HasPrefix(row, "| `"+section+"` |") {
			builds.WriteString(row)
			return
		}
	}
	r.err = errors.Join(r.err, fmt.Errorf("%s: the page names no build", section))
}
