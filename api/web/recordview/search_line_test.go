package recordview

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

var today = time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)

func said(t searchLine) string {
	if t.problem != "" || t.number != "" {
		return t.problem + string(t.number)
	}
	var words []string
	for _, fact := range t.reading(t.names[0]) {
		words = append(words, fact.Values[0])
	}
	return strings.Join(words, "|")
}

func TestBirthDatesInAnySpelling(t *testing.T) {
	for _, date := range []string{
		"14 3 62", "14/03/1962", "14.3.62", "14-03-62", "1962-03-14", "1962/3/14", "19620314", "14031962", "140362", "3/14/1962", "14 March 1962", "14th of march 1962",
		"14mar62", "14-Mar-1962", "14 Mar ’62", "March 14, 1962", "mar 14th 62", "dob: 14/3/62", "born 14–03–1962", "１４/３/１９６２", "14\u00a03\u00a01962",
	} {
		for _, line := range []string{"Margaret Okafor " + date, date + " margaret okafor", "OKAFOR, Margaret (Mrs), " + date} {
			if got := said(parseSearchLine(line, today)); got != "Margaret|Okafor|14 March 1962" {
				t.Errorf("%q: %s", line, got)
			}
		}
	}
}

func TestTypedLines(t *testing.T) {
	for line, want := range map[string]string{
		"9995000008":                    "9995000008",
		"\ufeff999 500 0008\t":          "9995000008",
		"NHS no: 999–500–0008 okafor":   "9995000008",
		"okafor 14 3 62 999 500 0008":   "9995000008",
		"999 500 0009":                  "That is not an NHS number",
		"999 500 000":                   "Some of the digits",
		"smith 1958":                    "Smith|in 1958",
		"smith 3/1958":                  "Smith|in March 1958",
		"smith june 1958":               "Smith|June|in 1958",
		"april may 1 2 03":              "April|May|1 February 2003",
		"smith 1 2 20":                  "Smith|1 February 2020 or 1 February 1920",
		"smith 31 12 26":                "Smith|31 December 1926",
		"smith 31 2 1980":               "“31 2 1980” is not a birth date",
		"smith 2031":                    "“2031” is not a birth date",
		"smith ls16ae":                  "Smith|LS1 6AE",
		"smith sw1a 1aa female":         "Smith|female|SW1A 1AA",
		"smith LS1 6":                   "Smith|LS1 6*",
		"smith ls1 14 3 62":             "Smith|14 March 1962|LS1*",
		"smith 07700 90 01 23":          "Smith|07700 90 01 23",
		"smith 01 02 1962 07700 900123": "Smith|1 February 1962|07700 900123",
		"smith 01021962 07700900123":    "Smith|1 February 1962|07700900123",
		"smith +44 (0)7700 900123 1962": "Smith|in 1962|+44 (0)7700 900123",
		"smith +44 7700 900123 1 2 62":  "Smith|1 February 1962|+44 7700 900123",
		"smith (0113) 496 0123":         "Smith|(0113) 496 0123",
		"smith J.Smith1962@example.com": "Smith|j.smith1962@example.com",
		"Mrs Siobhán O’Brien":           "Siobhán|O'brien",
		"van der Berg, J.":              "J|Van der berg",
		"max born 11 12 1982":           "Max|11 December 1982",
		"07700 900123":                  "Add a family name",
		"a b c d e f g h i":             "That is a name of more than 8 words",
		strings.Repeat("x", 201):        "That is more than 200 characters",
	} {
		if got := said(parseSearchLine(line, today)); got != want && !(strings.HasSuffix(got, ".") && strings.HasPrefix(got, want)) {
			t.Errorf("%q: %s, want %s", line, got, want)
		}
	}
}

func TestFamilyNamesThatReadAsSomethingElse(t *testing.T) {
	for line, want := range map[string]url.Values{
		"smith jones 4/4/66": {"family": {"smith-jones"}, "birthdate": {"eq1966-04-04"}},
		"o brien 3.2.1970":   {"family": {"o'brien"}, "birthdate": {"eq1970-02-03"}},
		"Male, Susan 9/7/75": {"family": {"male"}, "given": {"susan"}, "birthdate": {"eq1975-07-09"}},
		"Susan Male 9/7/75":  {"family": {"male"}, "given": {"susan"}, "birthdate": {"eq1975-07-09"}},
	} {
		want.Set("_history", "true")
		isWanted := func(s search) bool {
			u, err := url.Parse(s.Target)
			return err == nil && u.Query().Encode() == want.Encode()
		}
		if !slices.ContainsFunc(parseSearchLine(line, today).searches(today), isWanted) {
			t.Errorf("%q: no search is for %s", line, want.Encode())
		}
	}
}

// Every line yields an NHS number, an error or a few searches, and cannot inject query parameters.
func FuzzTyped(f *testing.F) {
	for _, line := range []string{"margaret okafor 14 3 62", "a&_max-results=1#b, c", "oka* ls1 6ae +44 7700 900123 a@b", "\xff 1 1 20 a b c d"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		read := parseSearchLine(line, today)
		if read.problem != "" || read.number != "" {
			return
		}
		searches := read.searches(today)
		for _, s := range searches {
			if u, err := url.Parse(s.Target); err != nil || u.Path != patientsPath || u.Query().Get("family") != s.name.family || u.Query().Has("_max-results") {
				t.Errorf("%s: %v", s.Target, err)
			}
		}
		if len(searches) == 0 || len(searches) > 20 {
			t.Errorf("%d searches", len(searches))
		}
	})
}
