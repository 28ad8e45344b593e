package page

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"strings"

	"vertebra/api/web"
	"vertebra/bench/outcome"
)

//go:embed page.html
var pageText string

// Write writes a page of one or more runs: their verdicts, then their charts and tables, and last the method.
func Write(w io.Writer, runs []outcome.Run) error {
	page, err := template.New("page").Parse(pageText)
	if err != nil {
		return fmt.Errorf("page: %w", err)
	}
	shown := struct {
		Style  template.CSS
		Runs   []shownRun
		Charts []chart
		Notes  []string
	}{
		Style: template.CSS(web.StyleSheet), Charts: draw(percentilePlot(runs), ratePlot(runs)), Notes: methodNotes(runs...),
	}
	for i, r := range runs {
		s := show(r)
		if len(runs) > 1 {
			s.Label = fmt.Sprintf("Run %d: ", i+1)
		}
		shown.Runs = append(shown.Runs, s)
	}
	return page.Execute(w, shown)
}

// shownRun is the template data for a run.
type shownRun struct {
	// If set, Label distinguishes the run's headings from those of the page's other runs.
	Label       string
	Description string
	Verdict     verdict
	Charts      []chart
	Sections    []section
	Facts       [][2]string
	Command     string
}

func show(r outcome.Run) shownRun {
	return shownRun{
		Description: describe(r), Verdict: verdictOf(r), Charts: timelinePlots(r),
		Sections: sectionsOf(r, true), Facts: settingFacts(r), Command: strings.Join(r.Settings.Command, " "),
	}
}
