// Package page renders runs as HTML, Markdown or plain text.
//
// Every format begins with a run's verdict, which words its [outcome.Assessment]. The charts and tables follow, and the
// method comes last.
//
// The HTML page is self-contained, with the console's style sheet, SVG plots and no scripts, so it can be archived or
// mailed. Text from a run is always escaped. The output is deterministic.
package page
