package submissions

import (
	"fmt"
	"strings"
	"testing"
)

func TestReportNamesTheJSONLimit(t *testing.T) {
	t.Parallel()
	var wide strings.Builder
	for i := range 300 {
		fmt.Fprintf(&wide, `,"q%d":1`, i)
	}
	deep := `,"a":` + strings.Repeat("[", 40) + strings.Repeat("]", 40)
	for members, want := range map[string]string{wide.String(): "256 members", deep: "32 levels"} {
		l := line{text: []byte(visit("1", `"9995939339"`, members))}
		if code, text := l.parse("RR8").message(); code != "too-long" || !strings.Contains(text, want) {
			t.Errorf("got %s: %s; want too-long with %q", code, text, want)
		}
	}
}
