package recall

import (
	"net/url"
	"strings"
	"testing"

	"vertebra/api/framework/service"
)

// FuzzRecallQuery checks that another node can rebuild any query, and that it finds a dose with its lot, code and day.
func FuzzRecallQuery(f *testing.F) {
	f.Add("lot=ab-1+2&medicine=http://snomed.info/sct|123456&from=2024-01-01&to=2024-12-31&limit=5&after=p4lb2r1s")
	f.Add("lot=%00%ff" + strings.Repeat("x", 300) + "&to=0000-01-01")
	f.Fuzz(func(t *testing.T, text string) {
		parameters, _ := url.ParseQuery(text)
		asked, err := parseRequest(parameters)
		if err != nil {
			return
		}
		q, err := makeQuery(asked.query().Args)
		if err != nil {
			t.Fatal(err)
		}
		d := documentOf([]service.Administration{{Lot: parameters.Get("lot"), Codes: []string{asked.code}, When: asked.to}})
		if _, fits := q.Check(d); !fits || !q.Matches(d) {
			t.Errorf("%q does not find %q", text, d)
		}
	})
}
