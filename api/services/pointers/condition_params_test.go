package pointers

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"vertebra/storage/record"
)

const (
	crisisPlanType   = snomed + "|736253002"
	carePlanCategory = snomed + "|734163000"
)

func conditionRequester() Requester {
	return Requester{ODS: "Y05868", Types: []string{crisisPlanType, snomed + "|736373009"}}
}

func identifiedPointer(body string) storedPointer {
	return storedPointer{
		attributes{organisation: "Y05868", category: carePlanCategory, kind: crisisPlanType}, record.Record{Body: []byte(body)},
	}
}

func TestConditions(t *testing.T) {
	const match, miss, invalid = "match", "miss", string(CodeInvalidParameter)
	p := identifiedPointer(`{"masterIdentifier":{"system":"urn:m","value":"1"},
		"identifier":[{"system":"urn:a","value":"2"},{"value":"3"},{"value":"x|y,z"},{"value":"/DocumentReference?4"}]}`)
	for header, want := range map[string]string{
		"identifier=urn:m|1":                               match,
		"identifier=urn%3Aa%7C2":                           match,
		"identifier=2":                                     match,
		"identifier=|3":                                    match,
		`identifier=x\|y\,z`:                               match,
		"identifier=/DocumentReference?4":                  match,
		"identifier=1&identifier=2":                        match,
		"identifier=1&_format=json":                        match,
		"?identifier=1":                                    match,
		"DocumentReference?identifier=1":                   match,
		"https://a.example/DocumentReference?identifier=1": match,
		"type=" + crisisPlanType:                           match,
		"category=a|b," + carePlanCategory:                 match,
		"subject:identifier=" + numberSystem + "|1":        match,
		"identifier=urn:m|2":                               miss,
		"identifier=|2":                                    miss,
		"identifier=9&identifier=1":                        miss,
		"identifier=1&category=a|b":                        miss,
		"type=" + snomed + "|736373009":                    miss,
		"type=" + snomed + "|736366004":                    string(CodeInvalidCodeSystem),
		"DocumentReference?":                               invalid,
		"Patient?identifier=1":                             invalid,
		"_format=json":                                     invalid,
		"identifier=":                                      invalid,
		"identifier=urn:m|":                                invalid,
		"identifier=%":                                     invalid,
		"category=":                                        invalid,
		"identifier=1&status=current":                      invalid,
		"subject:identifier=9990000018":                    invalid,
		strings.Repeat("identifier=1&", maxCriteria+1):     invalid,
	} {
		c, err := parseCondition(header, conditionRequester())
		got := miss
		if rejection, ok := errors.AsType[*RequestError](err); ok {
			got = rejection.Issues[0].Coding.Code
		} else if c.matches(p) {
			got = match
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", header, got, want)
		}
	}
}

// A condition is either rejected with 400 or has a criterion, and any identifier survives being escaped.
func FuzzCondition(f *testing.F) {
	f.Add("DocumentReference?identifier=a|b&category=c,d")
	f.Add(`a\|b,$\`)
	escape := strings.NewReplacer(`\`, `\\`, `|`, `\|`, `,`, `\,`, `$`, `\$`)
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parseCondition(text, conditionRequester())
		rejection, rejected := errors.AsType[*RequestError](err)
		if rejected && rejection.Status() != 400 || !rejected && len(c.subjects)+len(c.criteria) == 0 {
			t.Fatalf("%+v, %v", c, err)
		}
		if got := parseIdentifierToken("s|" + escape.Replace(text)); got != (identifierToken{"s", text, true}) {
			t.Fatalf("%+v", got)
		}
		if _, err := parseCondition("identifier="+url.QueryEscape("s|v"+text), conditionRequester()); err != nil {
			t.Fatal(err)
		}
	})
}
