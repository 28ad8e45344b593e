package sds

import (
	"slices"
	"testing"

	"vertebra/api/framework/directory"
)

func TestRestoreRevivesNoAccess(t *testing.T) {
	restored := directory.System{ODS: "RR8", FQDN: "a.example",
		Interactions: []directory.Interaction{{ID: "kept"}, {ID: "removed"}, {ID: "moved", Address: "https://old.example"}}}
	later := restored
	later.Interactions = []directory.Interaction{{ID: "kept"}, {ID: "added"}, {ID: "moved", Address: "https://new.example"}}
	if got, keep := narrow(restored, later); !keep || !slices.Equal(got.Interactions, later.Interactions[:1]) {
		t.Errorf("got %+v, %t", got, keep)
	}
	later.FQDN = "b.example"
	if _, keep := narrow(restored, later); keep {
		t.Error("the replaced certificate name is accepted again")
	}
}
