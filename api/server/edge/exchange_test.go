package edge

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestHeaderNamesIgnoreCase(t *testing.T) {
	for _, name := range []string{"a", "Z", "apikey", "fromASID", "NHSD-Session-URID", "x--b3_1z-", strings.Repeat("Long-", 13)} {
		c := httpCarrier{in: http.Header{}}
		c.in.Add(name, "1")
		c.in.Add(name, "2")
		for _, sought := range []string{name, strings.ToLower(name), strings.ToUpper(name)} {
			if got := c.values(sought); !slices.Equal(got, []string{"1", "2"}) {
				t.Errorf("values(%q) = %q", sought, got)
			}
		}
		if got := c.values(name + "x"); got != nil {
			t.Errorf("a longer name than %q has the values %q", name, got)
		}
	}
}
