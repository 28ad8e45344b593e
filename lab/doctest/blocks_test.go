package doctest

import (
	"encoding/json"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// Many examples need a production cluster and cannot run here, but their syntax can be checked.
func TestDocumentedBlocksAreWellFormed(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	jsonPattern := regexp.MustCompile("(?s)```json\n(.*?)```")
	for name, text := range Pages(t) {
		var script strings.Builder
		for _, example := range shellExamples(text) {
			script.WriteString(example.commands)
		}
		if out, err := exec.CommandContext(t.Context(), "bash", "-n", "-c", script.String()).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", name, err, out)
		}
		for _, block := range jsonPattern.FindAllStringSubmatch(text, -1) {
			for values := json.NewDecoder(strings.NewReader(block[1])); values.More(); {
				if err := values.Decode(new(any)); err != nil {
					t.Errorf("%s: %v in\n%s", name, err, block[1])
					break
				}
			}
		}
	}
}
