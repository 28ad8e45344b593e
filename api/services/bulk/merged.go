package bulk

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// withSurvivingNumber returns a resource in which every reference to, and identifier of, one of a person's merged
// numbers has the surviving number. An export has no Patient for a merged number. numbers starts with the surviving one.
func withSurvivingNumber(resource []byte, numbers []fhir.Number) []byte {
	surviving, merged := string(numbers[0]), numbers[1:]
	if !slices.ContainsFunc(merged, func(n fhir.Number) bool { return bytes.Contains(resource, []byte(n)) }) {
		return resource
	}
	root, err := fhir.ParseJSON(resource)
	if err != nil { // it was parsed before it was stored
		return resource
	}
	var visit func(v *fhir.Value)
	visit = func(v *fhir.Value) {
		if base, id, ok := strings.Cut(v.Get("reference").Str(), "Patient/"); ok {
			if id, _, _ = strings.Cut(id, "/_history/"); slices.Contains(merged, fhir.Number(id)) {
				v.Set("reference", fhir.NewString(base+"Patient/"+surviving))
			}
		}
		isNumber := strings.EqualFold(v.Get("system").Str(), people.NumberSystem)
		if isNumber && slices.Contains(merged, fhir.Number(v.Get("value").Str())) {
			v.Set("value", fhir.NewString(surviving))
		}
		for _, item := range v.Items {
			visit(item)
		}
		for _, p := range v.Properties {
			visit(p.Value)
		}
	}
	visit(root)
	return root.JSON()
}

// numbersUnder returns a superseded or invalidated number and the numbers that were merged into it, directly or not.
func (p *person) numbersUnder(ctx context.Context) ([]fhir.Number, error) {
	numbers := []fhir.Number{p.number}
	// Each visits a merged number after the number that it was merged into.
	err := p.view.Each(ctx, p.number, func(_ record.Reader, holder people.Holder) error {
		if holder.Number != p.number && slices.Contains(numbers, holder.Into) {
			numbers = append(numbers, holder.Number)
		}
		return nil
	})
	if errors.Is(err, people.ErrCircle) {
		return numbers[:1], nil
	}
	return numbers, err
}
