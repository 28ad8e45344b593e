package operations

import "testing"

func TestAcceptsGzip(t *testing.T) {
	if !acceptsGzip(nil) {
		t.Error("a missing header must allow gzip")
	}
	for header, want := range map[string]bool{
		"gzip": true, "br, GZIP": true, "x-gzip": true, "*": true, "gzip; q=0.5": true,
		"": false, "identity": false, "gzip;q=0": false, "gzip;q=0.000, *": false,
		"*, gzip;q=0": false, "*;q=0, gzip": true, "*;q=0": false,
	} {
		if got := acceptsGzip([]string{header}); got != want {
			t.Errorf("%q: %t, want %t", header, got, want)
		}
	}
}
