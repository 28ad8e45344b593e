package batchtrace

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/matching"
	"vertebra/api/framework/tabular"
	"vertebra/api/framework/tabular/tabulartest"
)

func TestSavedForms(t *testing.T) {
	const table = columnNames + "\nr1,9000000009,Müller,Nora,,2,19550505,LS1 4AP\nr2,,Oakes,Piers,,1,19771129,LS16 5AA\n"
	got := tabulartest.RunMailbox(t, table, func(file string) (all []matching.Details, _ error) {
		s, err := surveyFile(strings.NewReader(file), currentWorkflow, received)
		if err != nil || s.Code != fileOK {
			return nil, fmt.Errorf("code %s, %v", s.Code, err)
		}
		in := tabular.NewMailboxReader(strings.NewReader(file), maxFileBytes)
		if err := in.Skip(s.Offset); err != nil {
			return nil, err
		}
		for range s.Rows {
			row, err := in.Next()
			details, fault := request{row.Cells, s.Layout}.parse()
			if err != nil || fault != "" {
				return nil, fmt.Errorf("row code %s, %v", fault, err)
			}
			all = append(all, details)
		}
		return all, nil
	})
	if len(got) != 2 || got[0].Number != "9000000009" || got[1].Birth != "1977-11-29" {
		t.Error(got)
	}
}
