package events_test

import (
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
)

// The smallest enclosing area wins. Sharing a prefix with an area is not enough.
func TestWhereAPostcodeLies(t *testing.T) {
	set := map[string]string{
		"E1": "Tower Hamlets", "E17": "Waltham Forest", "LS1": "Leeds", "LS16": "Adel", "LS1 5": "a sector", "LS1 4AP": "a postcode",
		"EC1": "Islington", "EC1A": "City", "E": "the east", "N1": "north", "CH": "Chester", "CH5 1": "Flintshire",
	}
	s := newShelf()
	for postcode, authority := range set {
		m, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.SetArea(tx, postcode, "", events.Area{Authority: authority}) })
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
	for postcode, want := range map[string]string{
		"E1 7AA": "Tower Hamlets", "e17aa": "Tower Hamlets", "E17 7AA": "Waltham Forest", "E177AA": "Waltham Forest", "E2 0AA": "the east",
		"LS1 6AE": "Leeds", "LS16AE": "Leeds", "LS16 5AE": "Adel", "LS165AE": "Adel", "LS1 5AE": "a sector", "LS15AE": "a sector",
		"LS15 5AE": "", "LS1 4AP": "a postcode", "LS1  4AQ": "Leeds", "EC1A 1BB": "City", "EC1V 1BB": "Islington", "EC2 1BB": "",
		"N1C 4AG": "north", "N16 4AG": "", "CH5 1AA": "Flintshire", "CH51 1AA": "Chester", "E17": "Waltham Forest", "E1": "Tower Hamlets", "": "",
	} {
		if got := s.book.Areas.OfPostcode(postcode).Authority; got != want {
			t.Errorf("%q lies in %q, want %q", postcode, got, want)
		}
	}
}

// A pseudo-postcode stands for a UK country or for none.
func TestCountryOfAPostcode(t *testing.T) {
	const england, wales, scotland, ulster, islands, man = "E92000001", "W92000004", "S92000003", "N92000002", "L93000001", "M83000003"
	for postcode, want := range map[string]string{
		"LS1 6AE": england, "EC1A 1BB": england, "G1 1AA": scotland, "GL1 1AA": england, "CF10 1AA": wales, "BT1 1AA": ulster, "JE2 3AB": islands, "IM1 1AA": man,
		"ZZ99 3CZ": england, "zz993gz": wales, "ZZ99 1WZ": scotland, "ZZ99 2WZ": ulster, "ZZ99 3HZ": islands, "ZZ99 3BZ": man,
		"ZZ99 3VZ": "", "ZZ99 3WZ": "", "ZZ99 4QZ": "", "ZZ99": "", "GX11 1AA": "", "FIQQ 1ZZ": "", "": "",
	} {
		if got := events.NewAreas().OfPostcode(postcode).Country; got != want {
			t.Errorf("%q lies in %q, want %q", postcode, got, want)
		}
	}
}
