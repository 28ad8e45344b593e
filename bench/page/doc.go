// Package page renders runs as HTML, Markdown or plain text.
//
// The HTML page is self-contained, with SVG plots and no scripts, so it can be archived or mailed. Text from a run is
// always escaped. The output is deterministic.
package page
