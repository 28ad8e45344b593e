package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"vertebra/api/client"
)

// guideExamples returns the Go blocks of the guide to the Go client. The first is a whole program.
func guideExamples(t *testing.T) []string { return guideBlocks(t, "go-client.md", "go") }

// guideBlocks returns the code blocks of a guide that are in one language.
func guideBlocks(t *testing.T, name, language string) (blocks []string) {
	t.Helper()
	guide := resultOf(os.ReadFile("../../docs/guides/" + name)).must(t)
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(guide, -1) {
		blocks = append(blocks, string(match[1]))
	}
	return blocks
}

// The guide's functions are those below, which TestGoClientWritesOnce runs.
func TestGoClientGuideShowsTestedCode(t *testing.T) {
	t.Parallel()
	blocks, source := guideExamples(t), resultOf(os.ReadFile("go_client_guide_test.go")).must(t)
	if lines := strings.Count(blocks[0], "\n"); lines >= 40 {
		t.Errorf("the program has %d lines", lines)
	}
	for _, block := range blocks[1:] {
		if !strings.Contains(string(source), block) {
			t.Errorf("this example is not tested:\n%s", block)
		}
	}
}

func addEmail(ctx context.Context, c *client.Client, nhsNumber, address string) error {
	email := map[string]string{"system": "email", "use": "work", "value": address}
	patches := []client.Patch{{Op: "add", Path: "/telecom/-", Value: email}}
	for {
		patient, err := c.ReadPatient(ctx, nhsNumber)
		if err != nil {
			return err
		}
		_, err = c.UpdatePatient(ctx, nhsNumber, patient.Version(), patches)
		if !errors.Is(err, client.ErrConflict) {
			return err
		}
	}
}

func drainInbox(ctx context.Context, mailbox *client.Mailbox, process func([]byte) error) error {
	for id, err := range mailbox.Inbox(ctx, "") {
		if err != nil {
			return err
		}
		var body bytes.Buffer
		if _, err := mailbox.Download(ctx, id, &body); err != nil {
			return err
		}
		if err := process(body.Bytes()); err != nil {
			return err
		}
		if err := mailbox.Acknowledge(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

func countPointers(ctx context.Context, c *client.Client, nhsNumber string) (*client.Response, error) {
	return c.Do(ctx, client.Request{
		Path:      "/record-locator/consumer/FHIR/R4/DocumentReference/_count",
		Query:     url.Values{"subject:identifier": {"https://fhir.nhs.uk/Id/nhs-number|" + nhsNumber}},
		NHSNumber: nhsNumber,
	}, client.WithHeader("NHSD-End-User-Organisation-ODS", "A83008"))
}

func describePatient(ctx context.Context, c *client.Client, nhsNumber string) (string, error) {
	resp, err := c.ReadPatient(ctx, nhsNumber)
	if err != nil {
		return "", err
	}
	p, err := client.ParsePatient(resp.Body)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s, born %s, of %s, at %s", p.Name, p.BirthDate, p.Address.Postcode, p.Practice), nil
}
