package edge

import (
	"time"

	"vertebra/api/fhir"
)

// What services hold of restricted people leaves through here. Whoever reads what is held about a person notes on the
// call what that person conceals, at the view that is open anyway, and serve takes it from the answer. Where one answer
// is about several people, or is no call's, each part is cut by itself.

// disclosed is an answer without what is concealed from the caller.
func (c *call) disclosed(a fhir.Answer) (fhir.Answer, error) {
	if c.concealed == nil {
		return a, nil
	}
	var err error
	a.Body, err = c.concealed.JSON(a.Body)
	return a, err
}

// standingAge is for how long a node may go by what it knows of the person that a number stands for.
const standingAge = time.Second
