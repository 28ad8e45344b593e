package areafile

import (
	"strings"
	"testing"

	"vertebra/api/framework/tabular/tabulartest"
)

func TestSavedForms(t *testing.T) {
	got := tabulartest.RunCommand(t, clean, func(file string) (*File, error) { return Read(strings.NewReader(file)) })
	if got.Postcodes != 3 {
		t.Error(summary(got))
	}
}
