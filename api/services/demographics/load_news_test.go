package demographics_test

import (
	"testing"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
)

const namedJane = `"birthDate":"1958-03-14","name":[{"use":"usual","family":"Smith","given":["Jane"]}]`

func (s *shelf) mustLoad(t *testing.T, line string, o demographics.LineOptions) {
	t.Helper()
	if rejection := s.loadLine(t, line, o); rejection != "" {
		t.Fatalf("%s: %s", line, rejection)
	}
}

func TestASourceLowersOnlyTheRestrictionThatItHad(t *testing.T) {
	line := func(level string) string {
		if level == "" {
			return row("surname", namedJane)
		}
		return janeWith(namedJane + `,"meta":{"security":[{"code":"` + level + `"}]}`)
	}
	for _, c := range []struct {
		first      string
		backOffice people.Security
		next       string
		force      bool
		want       string
	}{
		{"", people.VeryRestricted, "U", false, "V"},
		{"U", people.VeryRestricted, "R", false, "V"},
		{"R", people.VeryRestricted, "U", false, "V"},
		{"", people.Restricted, "V", false, "V"},
		{"R", people.Restricted, "U", false, "U"},
		{"", people.VeryRestricted, "U", true, "U"},
	} {
		s := newShelf()
		s.mustLoad(t, line(c.first), demographics.LineOptions{})
		m, err := txn.Run(s, jane, func(tx *txn.Tx) error {
			return demographics.BackOffice{}.SetSecurity(tx, c.backOffice, noon())
		})
		if err != nil || !s.apply(m) {
			t.Fatal(err)
		}
		s.mustLoad(t, line(c.next), demographics.LineOptions{Force: c.force})
		if got := s.janeHas("meta.security.0.code"); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestAWholePatientAfterRowsErasesNoUpdate(t *testing.T) {
	s := newShelf()
	s.mustLoad(t, row("surname firstName birthDate", namedJane), demographics.LineOptions{})
	s.patchJane(t, `{"op":"add","path":"/telecom/-","value":{"system":"email","use":"home","value":"j@example.com"}}`)
	s.mustLoad(t, janeWith(namedJane+`,"gender":"female"`), demographics.LineOptions{})
	if got := s.janeHas("[gender,telecom.0.value]"); got != `["female","j@example.com"]` {
		t.Error(got)
	}
}

func TestAPlaceholderReplacesNoName(t *testing.T) {
	const baby = `"birthDate":"1958-03-14","name":[{"use":"usual","family":"Smith","given":["Baby","Girl"]}]`
	for _, line := range []string{janeWith(baby), row("surname firstName birthDate", baby)} {
		for force, want := range map[bool]string{false: `["Jane"]`, true: `["Baby","Girl"]`} {
			s := newShelf()
			s.mustLoad(t, janeWith(namedJane), demographics.LineOptions{})
			s.mustLoad(t, line, demographics.LineOptions{Force: force})
			if got := s.janeHas("name.0.given"); got != want {
				t.Errorf("%s, forced %t: %s", line, force, got)
			}
		}
	}
}
