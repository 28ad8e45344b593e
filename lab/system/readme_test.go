package system

import (
	"context"
	"os"
	"strings"
	"testing"

	"vertebra/api/client"
)

func readPatient(ctx context.Context, nhsNumber string, endpoints ...string) (*client.Response, error) {
	c, err := client.New(ctx, client.Config{Endpoints: endpoints}) // a sandbox needs no credentials
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.ReadPatient(ctx, nhsNumber)
}

// checkReadmeClient checks that the README's Go example is the function above, and runs it.
func checkReadmeClient(t *testing.T, sandbox *process) {
	t.Helper()
	_, example, _ := strings.Cut(documents(t)["../../README.md"], "```go\n")
	example, _, _ = strings.Cut(example, "```")
	if source := resultOf(os.ReadFile("readme_test.go")).must(t); example == "" || !strings.Contains(string(source), example) {
		t.Errorf("the README's Go example is not the tested one:\n%s", example)
	}
	if resp := resultOf(readPatient(t.Context(), examplePatient, sandbox.base())).must(t); resp.ID() != examplePatient {
		t.Errorf("the README's Go example returned %s", resp.Body)
	}
}
