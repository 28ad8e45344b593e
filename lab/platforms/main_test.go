package main

import "testing"

func TestCheckFindsCodeForAnotherSystem(t *testing.T) {
	for platform, valid := range map[string]bool{"linux/arm64": true, "darwin/arm64": false, "darwin": false} {
		if err := check(platform, "./testdata/linuxonly"); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid = %v", platform, err, valid)
		}
	}
}
