// Package page shows runs as an HTML page, as Markdown and as a table for a terminal.
//
// The contract: the page needs no other file, no script and no network. Its plots are SVG,
// so it can be kept, mailed, and read in ten years. Text from a run is never interpreted as
// markup. Equal runs make equal pages.
package page
