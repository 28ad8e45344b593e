package peoplefile

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/framework/tabular/tabulartest"
)

func TestSavedForms(t *testing.T) {
	table := strings.Replace(strings.Replace(tableOfTwo, `"1, High Street"`, "1 High Street", 1), "ZE1 1AA", "LS1 6AE", 1)
	got := tabulartest.RunCommand(t, table, func(file string) ([]string, error) {
		texts, faults, _, err := records(t, file, Options{})
		if len(faults) > 0 {
			err = errors.New(faults[0])
		}
		return texts, err
	})
	if len(got) != 2 || strings.TrimSpace(got[0]) != wilhelmina {
		t.Error(got)
	}
}
