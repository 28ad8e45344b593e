package faults

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every write to a restricted patient would be rejected, so the sample must omit them.
func TestSampleFileLeavesOutTheRestricted(t *testing.T) {
	var lines strings.Builder
	for i := range 300 {
		fmt.Fprintf(&lines, `{"id":"%d","meta":{"security":[{"code":"%c"}]}}`+"\n", i, "URV"[i%3])
	}
	file := filepath.Join(t.TempDir(), "people.ndjson")
	if err := os.WriteFile(file, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, count := range []int{10, 100, 1000} {
		drawn, err := SampleFile(file, count, rand.New(rand.NewPCG(1, 2)))
		if err != nil || len(drawn) != min(count, 100) {
			t.Fatalf("%d of %d drawn, %v", len(drawn), count, err)
		}
		for _, d := range drawn {
			var i int
			fmt.Sscan(d.number, &i)
			if i%3 != 0 {
				t.Errorf("number %d is restricted", i)
			}
		}
	}
}
