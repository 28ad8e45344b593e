package preferences_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/tabular/tabulartest"
	"vertebra/api/services/preferences"
)

func TestSavedForms(t *testing.T) {
	got := tabulartest.Run(t, ann+",\n"+bob+",\n", func(file string) (all []fhir.Number, _ error) {
		collect := func(_ context.Context, numbers []fhir.Number) ([]bool, error) {
			all = append(all, numbers...)
			return make([]bool, len(numbers)), nil
		}
		err := preferences.FilterOptedOut(t.Context(), strings.NewReader(file), io.Discard, collect)
		return all, err
	})
	if !slices.Equal(got, []fhir.Number{ann, bob}) {
		t.Error(got)
	}
}
