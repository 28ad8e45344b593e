package main

import (
	"errors"
	"strings"

	"vertebra/bench/harness"
)

// repair returns the report of `vertebra bench repair`. Its table shows any failures.
func (r *results) repair() string {
	var text strings.Builder
	r.err = errors.Join(r.err, decode[harness.RepairResults](r, "repair/repair").WriteText(&text))
	return text.String()
}
