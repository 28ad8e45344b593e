package directorycmd

import (
	"errors"
	"testing"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/tabular/tabulartest"
)

func TestSavedForms(t *testing.T) {
	got := tabulartest.RunCommand(t, edited("\r\n", "\n", "HX1", "LS1"), func(file string) ([]directory.Row, error) {
		rows, messages := read(file, false)
		if messages != "" {
			return nil, errors.New(messages)
		}
		return rows, nil
	})
	if len(got) != 2 || got[0].Organisation.Telephone != "01632960001" {
		t.Error(got)
	}
}
