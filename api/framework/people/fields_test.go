package people

import (
	"testing"
	"time"
)

func TestFieldsAreThoseOfThePatient(t *testing.T) {
	type details struct {
		family, email, practice string
		order                   int
	}
	const fields = `"name":[{"use":"usual","family":"O\u2019Neil"}],"telecom":[{"system":"email","value":"a@mail.example"}],
		"generalPractitioner":[{"identifier":{"value":"y12345"}}],"multipleBirthInteger":2`
	for name, c := range map[string]struct {
		patient string
		want    details
	}{
		"all fields":          {`{` + fields + `}`, details{"O’Neil", "a@mail.example", "Y12345", 2}},
		"a contained Patient": {`{"contained":[{` + fields + `}]}`, details{}},
		"nulls":               {`{"name":null,"telecom":null,"generalPractitioner":null,"multipleBirthInteger":null}`, details{}},
		"a single practice":   {`{"generalPractitioner":{"identifier":{"value":"Y12345"}}}`, details{practice: "Y12345"}},
		"no Patient":          {``, details{}},
	} {
		var now time.Time
		f := FieldsOf([]byte(c.patient))
		got := details{f.Demographics().Family, f.Contacts(now).Email, f.Registration(now).Practice, f.BirthOrder()}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
