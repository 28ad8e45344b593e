package recordsearch

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
)

func TestParameters(t *testing.T) {
	s := server{sections: Sections{{Section: service.Section{Name: "summary"}}, {Section: service.Section{Name: "pointers"}}}}
	for query, want := range map[string]string{
		"_content=asthma":                       "summary pointers",
		"_content=asthma&sections=Pointers":     "pointers",
		"_content=a&sections=-summary":          "pointers",
		"_content=a&sections=-":                 "sections must be some of summary, pointers",
		"_content=a&sections=pointers,+summary": "summary pointers",
		"_content=asthma&sections=letters":      "sections must be some of summary, pointers",
		"_content=a+b+c+d+e+f+g+h+i+j":          "summary pointers",
		"_content=a+b+c+d+e+f+g+h+i+j+k":        "_content must have 1 to 10 words of letters or digits",
		"sections=summary":                      "_content must have 1 to 10 words of letters or digits",
	} {
		parameters, _ := url.ParseQuery(query)
		_, sections, err := s.parse(parameters)
		var got []string
		for _, section := range sections {
			got = append(got, section.Name)
		}
		if issue, ok := errors.AsType[*fhir.Issue](err); ok {
			got = append(got, issue.Diagnostics)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}
