package page

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/bench/outcome"
)

var (
	markupPattern = regexp.MustCompile("[\\\\`*_<>\\[\\]|#&]")
	// wordPattern matches shell words that need no quotes.
	wordPattern = regexp.MustCompile(`^[\w./:,=+-]+$`)
)

// WriteMarkdown writes one section per run, with its verdict, data centres, command, result, and rates or
// operations. If the runs differ in build, date or machine, each section states its own.
func WriteMarkdown(w io.Writer, runs []outcome.Run) error {
	text := func(s string) string {
		return markupPattern.ReplaceAllString(strings.Join(strings.Fields(s), " "), `\$0`)
	}
	measured := func(r outcome.Run) string {
		e := r.Environment
		return text(fmt.Sprintf("Measured on %s with %s, %s.", e.Started.Format(time.DateOnly), e.Program(),
			counted(e.CPUs, "core")))
	}
	var b strings.Builder
	line := func(cells ...string) {
		for _, cell := range cells {
			fmt.Fprintf(&b, "| %s ", text(cell))
		}
		b.WriteString("|\n")
	}
	writeTable := func(table [][]string) {
		if table == nil {
			return
		}
		line(table[0]...)
		b.WriteString(strings.Repeat("|---", len(table[0])) + "|\n")
		for _, row := range table[1:] {
			line(row...)
		}
		b.WriteString("\n")
	}
	mixed := slices.ContainsFunc(runs, func(r outcome.Run) bool { return measured(r) != measured(runs[0]) })
	for i, r := range runs {
		if i == 0 && mixed {
			b.WriteString("These runs differ in build, date or machine: compare only within a table.\n")
		} else if i == 0 {
			b.WriteString(measured(r) + "\n")
		}
		fmt.Fprintf(&b, "\n## %s\n\n", text(describe(r)))
		v := verdictOf(r)
		fmt.Fprintf(&b, "**%s:** %s\n\n", v.Word, text(v.Reason))
		for _, c := range v.Checks {
			fmt.Fprintf(&b, "- %s (%s): %s\n", c.Name, c.Status, text(c.Text))
		}
		b.WriteString("\n")
		writeTable(centreTable(r))
		writeTable(faultTable(r))
		if waits := waitsText(r); waits != "" {
			fmt.Fprintf(&b, "Share of %s: %s.\n\n", waitsLabel, text(waits))
		}
		if words := slices.Clone(r.Settings.Command); len(words) > 0 {
			for k, word := range words {
				if !wordPattern.MatchString(word) {
					words[k] = "'" + strings.NewReplacer("'", `'\''`, "\n", " ").Replace(word) + "'"
				}
			}
			fmt.Fprintf(&b, "```sh\nvertebra %s\n```\n\n", strings.Join(words, " "))
		}
		if mixed {
			b.WriteString(measured(r) + " ")
		}
		fmt.Fprintf(&b, "%s.\n\n", resultOf(r))
		writeTable(generatorTable(r))
		if differ(r.Phases) {
			b.WriteString("| phase | offered/s | completed/s | p50 ms | p99 ms | failed | incorrect | unsent |\n")
			b.WriteString("|---|---|---|---|---|---|---|---|\n")
			for _, p := range r.Phases {
				one := resultOf(outcome.Run{Phases: []outcome.Phase{p}})
				line(p.Name, offered(p), one.Answered, one.P50, one.P99,
					fmt.Sprint(one.Failed), fmt.Sprint(one.Incorrect), fmt.Sprint(one.Unsent))
			}
		} else {
			b.WriteString("| operation | data centre | completed/s | p50 ms | p99 ms | failed | incorrect |\n")
			b.WriteString("|---|---|---|---|---|---|---|\n")
			for _, o := range rows(r.Phases, len(r.Settings.Links) > 0) {
				line(o.Operation, cmp.Or(o.DataCentre, "all"), number(roughly(o.PerSecond)), o.P50, o.P99,
					fmt.Sprint(o.Failed), fmt.Sprint(o.Incorrect))
			}
		}
		notes := slices.Concat(r.Findings, failureReasons(r))
		for _, fact := range causeFacts(r) {
			notes = append(notes, fact[0]+": "+fact[1])
		}
		for _, m := range r.Marks {
			notes = append(notes, fmt.Sprintf("at %.0f s: %s", m.At, m.Text))
		}
		for k, note := range notes {
			if k == 0 {
				b.WriteString("\n")
			}
			fmt.Fprintf(&b, "- %s\n", text(note))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
