package page

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"vertebra/bench/outcome"
)

// WriteText writes a run for a terminal: its verdict, then its timeline and tables, and last the method.
func WriteText(w io.Writer, r outcome.Run) error {
	var b strings.Builder
	v := verdictOf(r)
	writeWrapped(&b, v.Word+": "+v.Reason)
	b.WriteString(describe(r) + "\n\n")
	var checks [][]string
	for _, c := range v.Checks {
		checks = append(checks, []string{c.Status, c.Name, c.Text})
	}
	writeAligned(&b, checks)
	if v.Reads != nil {
		b.WriteString("\n")
		writeAligned(&b, v.Reads)
	}

	writeSection(&b, section{Title: "Warnings", Lines: prefixed("! ", v.Warnings)})
	writeSection(&b, section{Title: "Timeline", Table: textTimeline(r)})
	for _, s := range sectionsOf(r, false) {
		writeSection(&b, s)
	}
	method := section{Title: "Method"}
	for _, fact := range settingFacts(r) {
		method.Table = append(method.Table, fact[:])
	}
	writeSection(&b, method)
	for _, note := range methodNotes(r) {
		b.WriteString("\n")
		writeWrapped(&b, note)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func prefixed(prefix string, lines []string) (out []string) {
	for _, line := range lines {
		out = append(out, prefix+line)
	}
	return out
}

// writeSection writes a section under its title, unless it is empty.
func writeSection(b *strings.Builder, s section) {
	if s.Table == nil && s.Lines == nil {
		return
	}
	fmt.Fprintf(b, "\n%s\n%s\n", s.Title, strings.Repeat("-", len(s.Title)))
	writeAligned(b, s.Table)
	for _, line := range s.Lines {
		b.WriteString(line + "\n")
	}
}

// writeAligned writes a table for a terminal.
func writeAligned(b *strings.Builder, table [][]string) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, row := range table {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // a Builder never fails
}

// writeWrapped writes a paragraph in lines that fit a terminal.
func writeWrapped(b *strings.Builder, text string) {
	const width = 110
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+len(word) >= width {
			b.WriteString(line + "\n")
			line = ""
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	b.WriteString(line + "\n")
}

// textTimeline returns rows of bars for the run's throughput, failures and faults, or nil if the run was too short.
func textTimeline(r outcome.Run) (table [][]string) {
	const maxColumns, minSeconds = 60, 3
	t := timelineOf(r, allKinds()...)
	seconds := len(t.completed) - 1 // the last second is incomplete
	if seconds < minSeconds {
		return nil
	}
	step := (seconds + maxColumns - 1) / maxColumns
	addRow := func(name string, values []float64) {
		if bars, peak := sparkline(values[:seconds], step); peak > 0 {
			table = append(table, []string{name, "|" + bars + "| up to " + number(roughly(peak)) + "/s"})
		}
	}
	addRow("completed", t.completed)
	addRow("failed", t.failed)
	addRow("incorrect", t.incorrect)
	for _, m := range r.Marks {
		var span strings.Builder
		for from := 0; from < seconds; from += step {
			if float64(from+step) > m.At && float64(from) <= max(m.At, m.Until) {
				span.WriteByte('#')
			} else {
				span.WriteByte(' ')
			}
		}
		table = append(table, []string{"fault", "|" + span.String() + "| " + m.Text})
	}
	return append(table, []string{"time", fmt.Sprintf("%d s with the warm-up, %d s in each column", seconds, step)})
}

// sparkline draws the mean of each step of values as a bar, and returns the highest mean. Only 0 is blank.
func sparkline(values []float64, step int) (bars string, peak float64) {
	var means []float64
	for chunk := range slices.Chunk(values, step) {
		sum := 0.0
		for _, v := range chunk {
			sum += max(v, 0)
		}
		means = append(means, sum/float64(len(chunk)))
	}
	peak = slices.Max(means)
	if peak == 0 {
		return "", 0
	}
	levels := []rune(" ▁▂▃▄▅▆▇█")
	var b strings.Builder
	for _, mean := range means {
		b.WriteRune(levels[int(math.Ceil(mean/peak*float64(len(levels)-1)))])
	}
	return b.String(), peak
}
