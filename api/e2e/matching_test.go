package e2e

import (
	"fmt"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/services/demographics"
	"vertebra/cluster/clustertest"
	"vertebra/index"
)

func TestMatching(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		niamh := details{nth(5), "O'Leary", "Niamh", "female", "1975-06-07", "LS1 4AP"}
		anne := details{nth(6), "Hart-Lowe", "Anne-Marie", "female", "1975-06-07", "LS2 9JT"}
		zoe := details{nth(7), "Müller", "Zoë", "female", "1980-02-03", "LS6 2AB"}
		paul := details{nth(8), "Sutcliffe", "Paul", "male", "1968-09-12", "HD2 1AB"}
		vera := details{nth(9), "Crabtree", "Vera", "female", "1950-10-11", "HD3 3AB"}
		old, gone := winifred.but(func(d *details) { d.number = nth(10) }), details{nth(11), "Voidley", "Ivan", "male", "1960-01-02", "HD4 4AB"}
		john, hiddenJohn := details{nth(12), "Smith", "John", "male", "1955-05-05", "M1 1AE"}, details{nth(13), "Smith", "John", "male", "1955-05-05", "M2 2AE"}
		twin := details{nth(14), "Holroyd", "Edith", "female", "1938-04-09", "HX6 2RS"}
		wang := details{nth(15), "王", "伟", "male", "1970-07-08", "M3 3AE"}
		s.load(winifred.line("U", "", `"history":{"name":[{"family":"Thwaite","given":["Winifred"]}],"address":[{"postalCode":"YO1 7HH"}]}`),
			george.plain(), georgeII.plain(), niamh.plain(), anne.plain(), zoe.plain(), paul.line("R", "", ""), vera.line("V", "", ""),
			harold.line("U", `,"deceasedDateTime":"2020-01-01T00:00:00+00:00"`, ""), john.plain(), hiddenJohn.line("R", "", ""), twin.plain(), wang.plain(),
			old.line("U", "", `"supersededBy":"`+winifred.number+`"`), gone.line("U", "", `"invalidated":true`))
		m := matching.Matcher{Store: s.env().Store, Index: demographics.Index{}}
		w := winifred.number
		for _, c := range []struct {
			name   string
			asked  details
			want   string // outcome and step
			person string
		}{
			{"number and birth date", details{number: w, birth: "1938-04-09"}, "matched 1", w},
			{"one part of the date is wrong, a name is equal", details{number: w, given: "WINIFRED", birth: "1939-04-09"}, "matched 1", w},
			{"day and month swapped, a name sounds alike", details{number: w, family: "Arkright", birth: "1938-09-04"}, "matched 1", w},
			{"a former name confirms", details{number: w, family: "Thwaite", birth: "1938-04-19"}, "matched 1", w},
			{"month and year alone", details{number: w, family: "Arkwright", birth: "1938-04"}, "matched 1", w},
			{"one part is wrong, and no name", details{number: w, birth: "1939-04-09"}, "none 1", ""},
			{"one part is wrong, and other names", details{w, "Jones", "Mary", "female", "1939-04-09", ""}, "none 4", ""},
			{"two parts are wrong", details{w, "Arkwright", "Winifred", "female", "1939-05-09", "HX1 5ER"}, "none 4", ""},
			{"swapped in another year", details{number: w, family: "Arkwright", birth: "1939-09-04"}, "none 1", ""},
			{"another person's number", winifred.but(func(d *details) { d.number, d.given = george.number, "Winifred" }), "matched 3", w},
			{"a superseded number", details{number: old.number, birth: "1938-04-09"}, "matched 1", w},
			{"an invalidated number", gone, "none 4", ""},
			{"a number alone", details{number: w}, "too-little 0", ""},
			{"a number that is not given out", details{number: nth(99), birth: "1938-04-09"}, "too-little 0", ""},
			{"neither gender nor postcode", details{family: "Arkwright", given: "Winifred", birth: "1938-04-09"}, "too-little 0", ""},
			{"no full birth date", details{"", "Arkwright", "Winifred", "female", "1938-04", "HX1 5ER"}, "too-little 0", ""},
			{"names that are none", details{"", "-", "?", "female", "1938-04-09", "HX1 5ER"}, "too-little 0", ""},
			{"two records of one person", details{"", " ARKWRIGHT ", "winifred", "female", "1938-04-09", "hx15er"}, "matched 3", w},
			{"former name and address", details{"", "Thwaite", "Winifred", "female", "1938-04-09", "YO1 7HH"}, "matched 3", w},
			{"a curly apostrophe", details{"", "O’LEARY", "NIAMH", "female", "1975-06-07", ""}, "matched 3", niamh.number},
			{"no apostrophe", details{"", "OLeary", "Niamh", "female", "1975-06-07", ""}, "matched 3", niamh.number},
			{"a dash and a blank", details{"", "Hart–Lowe", "Anne Marie", "female", "1975-06-07", "LS2\u00a09JT"}, "matched 3", anne.number},
			{"no accents", details{"", "MULLER", "ZOE", "female", "1980-02-03", ""}, "matched 3", zoe.number},
			{"decomposed accents", details{"", "Mu\u0308ller", "Zoe\u0308", "female", "1980-02-03", ""}, "matched 3", zoe.number},
			{"no Latin letter", wang.but(func(d *details) { d.number = "" }), "matched 3", wang.number},
			{"half of a name", details{"", "Hart", "Anne-Marie", "female", "1975-06-07", "LS2 9JT"}, "matched 4", anne.number},
			{"a typing mistake", details{"", "Arkwrihgt", "Winifred", "female", "1938-04-09", "HX1 5ER"}, "matched 4", w},
			{"an unknown postcode", details{"", "Arkwright", "Winifred", "female", "1938-04-09", "N1 1AA"}, "matched 4", w},
			{"a postcode for the gender", details{"", "Arkwright", "Winifred", "other", "1938-04-09", "HX1 5ER"}, "matched 4", w},
			{"too much is wrong", details{"", "Arkwrihgt", "W", "female", "1938-04-09", "N1 1AA"}, "none 4", ""},
			{"a twin sister who is not here", details{"", "Arkwright", "Doris", "female", "1938-04-09", "HX1 5ER"}, "none 4", ""},
			{"another gender", details{"", "Arkwright", "Winifred", "male", "1938-04-09", "HX1 5ER"}, "none 4", ""},
			{"a star is no wildcard", details{"", "Arkwright", "", "female", "1938-04-09", "HX*"}, "none 4", ""},
			{"namesakes", details{"", "Pickles", "George", "male", "1941-01-20", ""}, "several 4", ""},
			{"namesakes and a postcode", georgeII.but(func(d *details) { d.number = "" }), "matched 3", georgeII.number},
			{"namesakes, a postcode and a mistake", details{"", "Pickels", "George", "male", "1941-01-20", "BD9 4RT"}, "matched 4", georgeII.number},
			{"the dead", harold.but(func(d *details) { d.number = "" }), "matched 3", harold.number},
			{"restricted, with a wrong postcode", details{"", "Sutcliffe", "Paul", "male", "1968-09-12", "N1 1AA"}, "matched 3", paul.number},
			{"very restricted, with a mistake", details{"", "Crabtre", "Vera", "female", "1950-10-11", "N1 1AA"}, "matched 4", vera.number},
			{"a restricted person is not found by the postcode", details{"", "Butcliffe", "", "male", "1968-09-12", "HD2 1AB"}, "none 4", ""},
			{"a restricted namesake does not win by a wrong postcode", details{"", "Smith", "John", "male", "1955-05-05", "N1 1AA"}, "several 4", ""},
		} {
			d := c.asked
			got, err := m.Match(t.Context(), matching.Details{Number: fhir.Number(d.number), Names: []matching.Name{{Family: d.family, Given: d.given}}, Gender: d.gender, Birth: d.birth, Postcode: d.postcode})
			if err != nil || fmt.Sprint(got.Outcome, " ", got.Step) != c.want || string(got.Person.Number) != c.person {
				t.Errorf("%s: %s %d %s (%v), %v; want %s %s", c.name, got.Outcome, got.Step, got.Person.Number, got.Person.Fit, err, c.want, c.person)
			}
		}

		for maiden, want := range map[string]string{"Thwaite": w, "Holroyd": ""} { // Edith Holroyd was born on the same day
			got, err := m.Match(t.Context(), matching.Details{Names: []matching.Name{{Family: "Remarried", Given: "Winifred"}, {Family: maiden}}, Gender: "female", Birth: "1938-04-09"})
			if err != nil || string(got.Person.Number) != want {
				t.Errorf("born %s: %s %s, %v", maiden, got.Outcome, got.Person.Number, err)
			}
		}
	})
}

// A remote node rebuilds identical queries from their arguments.
func TestMatchingQueriesRoundTrip(t *testing.T) {
	t.Parallel()
	probe := matching.Probe{Name: matching.Name{Family: "O’Leary", Given: "Niamh"}, Gender: "female", Birth: "1975-06-07", Postcode: "LS1 4AP"}
	makers := demographics.Config{}.New(nil).Storage.Queries
	patients := demographics.Index{}
	near := matching.Details{Names: []matching.Name{probe.Name}, Birth: probe.Birth, Postcode: probe.Postcode}.Resident()
	for _, q := range []*index.Query{
		patients.Exact(probe, 1000), patients.Fuzzy(probe, 1000), patients.Near(near), patients.Residents(probe.Postcode),
	} {
		again, err := makers[q.Name](q.Args)
		if err != nil || again.Limit != 1000 || fmt.Sprint(again.Any, again.Narrow) != fmt.Sprint(q.Any, q.Narrow) {
			t.Errorf("%v, %v; want %v", again, err, q)
		}
		if _, err := makers[q.Name](q.Args[:len(q.Args)-1]); err == nil {
			t.Error("arguments that are cut off make a query")
		}
	}
}
