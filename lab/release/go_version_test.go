package release

import (
	"strings"
	"testing"
)

func TestReleaseNeedsAPatchedGo(t *testing.T) {
	c := newCheckout(t)
	for version, accepted := range map[string]bool{"go1.26.10": false, "go1.27.0": false, "go1.27rc1": false, "go1.27.10": true} {
		out, err := c.run("GO_VERSION=" + version + " NUMBER=0.2.0-dev .ci/release")
		if (err == nil) != accepted || strings.Contains(out, "a release needs go") == accepted {
			t.Errorf("%s: %v\n%s", version, err, out)
		}
	}
}
