package recordsearch

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// pointerSection is the name of the section that holds the patient's record pointers.
const pointerSection = "pointers"

// targets is a set of resources that pointers lead to.
type targets map[string]bool

func targetKey(resourceType, id string) string { return strings.ToLower(resourceType + "/" + id) }

// pointerTargets returns the resources that the patient's pointers lead the caller to. It returns an *fhir.Issue if the
// caller may not search for pointers.
func (s *server) pointerTargets(ctx context.Context, c service.Call, r record.Reader, n fhir.Number) (targets, error) {
	found := targets{}
	at := slices.IndexFunc(s.sections, func(section Section) bool { return section.Name == pointerSection })
	if at < 0 {
		return found, nil
	}
	err := s.read(ctx, c, r, n, s.sections[at], func(pointer service.Text) error {
		for _, url := range gjson.GetBytes(pointer.JSON, "content.#.attachment.url").Array() {
			found[targetKey(path.Base(path.Dir(url.Str)), path.Base(url.Str))] = true
		}
		return nil
	})
	if issue := new(fhir.Issue); errors.As(err, &issue) {
		return nil, errorCodes.Forbidden("These records are found through pointers, which the caller cannot search")
	}
	return found, err
}
