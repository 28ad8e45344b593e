package api

import (
	"io"

	"vertebra/api/fhir"
	"vertebra/api/services/demographics"
)

// Numbers returns an allocator of NHS numbers, from the range for England and Wales or from the test range.
func Numbers(random io.Reader, test bool) func() (fhir.Number, error) {
	from := demographics.NumberRange{First: 400_000_000, Last: 799_999_999} // by their nine leading digits
	if test {
		from = demographics.TestNumbers()
	}
	return func() (fhir.Number, error) { return demographics.Allocate(random, from) }
}
