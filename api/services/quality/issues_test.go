package quality

import (
	"reflect"
	"strings"
	"testing"

	"vertebra/api/framework/people"
)

func TestAssess(t *testing.T) {
	const whole = `{"name":[{"use":"old","family":"X"},{"use":"usual","family":"Greenwood","given":["Leah","T"]}],"birthDate":"1979-06-23",
"address":[{"use":"temp","postalCode":"ZZ99 3CZ"},{"use":"home","postalCode":"HX4 9DD"}],"generalPractitioner":[{"identifier":{"value":"a83008"}}],
"telecom":[{"system":"phone","use":"mobile","value":"+44 (0)7700 900111"},{"system":"email","value":"l@mail.example"},{"system":"fax","value":"1"}]}`
	for _, c := range []struct{ from, to, want, tooOld string }{
		{"", "", "", "2094-06-24"},
		{`"birthDate"`, `"x"`, "no-birth-date", "1970-01-01"},
		{"1979-06-23", "1979-06", "no-birth-date", "2094-07-01"},
		{"1979-06-23", "1979", "no-birth-date", "2095-01-01"},
		{"1979-06-23", "1901-01-01", "default-birth-date", "2016-01-02"},
		{"1979-06-23", "1800-01-01", "", "1970-01-02"},
		{`"usual"`, `"temp"`, "placeholder-name", ""},
		{"Greenwood", "not  Known", "placeholder-name", ""},
		{"Greenwood", "É", "placeholder-name", ""},
		{"Leah", "Twin 1", "placeholder-name", ""},
		{"Greenwood", "Anonymous", "placeholder-name", ""},
		{"Leah", "baby", "placeholder-name", ""},
		{"Greenwood", "王", "", ""},
		{"Greenwood", "Testa", "", ""},
		{`"home"`, `"work"`, "no-address", ""},
		{"HX4 9DD", " ", "no-postcode", ""},
		{"HX4 9DD", "zz991wz", "pseudo-postcode", ""},
		{`"mobile"`, `"home"`, "no-mobile", ""},
		{`"email"`, `"other"`, "no-email", ""},
		{`"fax"`, `"phone"`, "bad-phone", ""},
		{"+44 (0)7700 900111", "0770 090 011", "", ""},
		{"900111", "900111 123", "bad-phone", ""},
		{`"generalPractitioner"`, `"x"`, "no-practice", ""},
	} {
		patient := []byte(strings.Replace(whole, c.from, c.to, 1))
		found, tooOld := assess(people.DemographicsOf(patient), people.CurrentPractice(patient, day(1).start()))
		found |= assessContacts(people.ContactsOf(patient, day(1).start()))
		var got []string
		for _, i := range found.sorted() {
			got = append(got, codes[i])
		}
		if strings.Join(got, " ") != c.want || c.tooOld != "" && tooOld.String() != c.tooOld {
			t.Errorf("%s for %s: %q, too old from %s; want %q, %s", c.to, c.from, got, tooOld, c.want, c.tooOld)
		}
	}
}

// FuzzQualityQuery checks that query arguments are rejected or round-trip exactly.
func FuzzQualityQuery(f *testing.F) {
	for _, s := range []selection{{"A83008", serious, 20_000}, {on: 1}} {
		q := s.query(5, lastNumber)
		if again, err := makeQuery(q.Args); err != nil || !reflect.DeepEqual(again.Any, q.Any) {
			f.Fatal(again, err)
		}
		f.Add(q.Args)
	}
	f.Fuzz(func(t *testing.T, args []byte) {
		if q, err := makeQuery(args); err == nil {
			q.Plan(true)
			if string(q.Args) != string(args) {
				t.Errorf("%q travels on as %q", args, q.Args)
			}
		}
	})
}
