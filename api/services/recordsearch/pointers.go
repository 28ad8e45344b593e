package recordsearch

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// pointerSection is the name of the section that holds the patient's record pointers.
const pointerSection = "pointers"

// pointerTargets returns the resources that the patient's pointers lead the caller to. It returns an *fhir.Issue if the
// caller may not search for pointers.
func (s *server) pointerTargets(ctx context.Context, c service.Call, r record.Reader, n fhir.Number) (visibility.PointerTargets, error) {
	found := visibility.PointerTargets{}
	at := slices.IndexFunc(s.sections, func(section Section) bool { return section.Name == pointerSection })
	if at < 0 {
		return found, nil
	}
	err := s.read(ctx, c, r, n, s.sections[at], func(pointer service.Text) error {
		found.Add(pointer.JSON)
		return nil
	})
	if issue := new(fhir.Issue); errors.As(err, &issue) {
		return nil, errorCodes.Forbidden("These records are found through pointers, which the caller cannot search")
	}
	return found, err
}
