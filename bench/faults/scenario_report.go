package faults

import "io"

// Report is the result of a scenario. It can also be encoded as JSON.
type Report interface {
	// WriteText writes a human-readable report.
	WriteText(w io.Writer) error
	// Wrong summarises the violations, or returns "" if there are none.
	Wrong() string
}
