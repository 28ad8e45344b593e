package admincmd

import (
	"strings"
	"testing"
)

func TestReportsOfTheClusterCheck(t *testing.T) {
	const period = `{"entries":3,"first":"2026-11-20T12:00:00Z","last":"2026-11-21T12:00:00Z"}`
	const home, last = `{"home":"audit/0","key":"ab","stored":` + period + `,"unsigned":` + period + "}\n", `{"key":"ab"}`
	for _, c := range []struct {
		body, key, want string
	}{
		{home + home + last, "AB", "6 entries from 2026-11-20T12:00:00Z to 2026-11-21T12:00:00Z were never chained"},
		{home + last, "", "1 chains; key ab: 0 findings"},
		{home + last, "cd", "key ab: 1 findings"},
		{`{"home":"audit/1","findings":["link 2 was changed"]}` + last, "", "audit/1: link 2 was changed"},
		{home, "", "the check did not finish"},
		{home + `{"error":"the archive is away"}`, "", "did not finish: the archive is away"},
	} {
		var out strings.Builder
		if _, _, err := printReports(&out, strings.NewReader(c.body), c.key); err != nil {
			out.WriteString(err.Error())
		}
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("got %q, want %q", out.String(), c.want)
		}
	}
}
