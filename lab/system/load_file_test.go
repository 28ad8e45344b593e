package system

import (
	"context"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
)

const twoPeople = "Practice list\n\nNHS no;Surname;Forename;DOB;Ward\n9990000018;Fernsby;Jo;06/05/1980;4\n9990000026;Hart;Al;23/04/1975;4\n;Secret;Al;23/04/1975;4\n"

// A table is loaded as patients. A dry run reports the same problems and loads nothing.
func TestLoadTable(t *testing.T) {
	fake := &fakeNode{people: map[string]string{}}
	server, err := fake.start(t.Context(), node.Settings{GRPC: "127.0.0.1:0"}, node.Deps{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Stop(context.Background()) }()
	file := cmdtest.WriteFile(t, twoPeople)
	const left, ward = ":6: left out: NHS no is empty", `ignored columns: "Ward"`

	dry := newTestProgram()
	status := dry.Run(t.Context(), []string{"load", file, "--dry-run", "--grpc", server.GRPCAddress})
	if output := dry.out.String(); status != cli.ExitFindings || len(fake.people) != 0 || !strings.Contains(output, "separated by semicolons, with its header in line 3; 3/4/1975 is 3 April") ||
		!strings.Contains(output, "Forename  first names") || !strings.Contains(output, "would load 2 people and leave out 1") {
		t.Errorf("dry run: status %d, %d people\n%s", status, len(fake.people), output)
	}
	p := newTestProgram()
	if status := p.Run(t.Context(), []string{"load", file, "--grpc", server.GRPCAddress}); status != cli.ExitFindings || len(fake.people) != 2 {
		t.Errorf("status %d, %d people\n%s", status, len(fake.people), p.err.String())
	}
	if born := gjson.Get(fake.people["9990000018"], "resource.birthDate").String(); born != "1980-05-06" {
		t.Errorf("born on %q", born)
	}
	for name, output := range map[string]string{"dry run": dry.err.String(), "load": p.err.String()} {
		if !strings.Contains(output, left) || !strings.Contains(output, ward) || strings.Contains(output, "Secret") {
			t.Errorf("%s: %s", name, output)
		}
	}
}

// A dry run reports the patients that a node would reject.
func TestDryRunChecksAsANodeDoes(t *testing.T) {
	p := newTestProgram()
	people := `[{"resourceType":"Patient","id":"9990000018","gender":"x"},{"resourceType":"Patient","id":"9990000026"},{"resourceType":"Encounter"}]`
	status := p.Run(t.Context(), []string{"load", cmdtest.WriteFile(t, people), "--dry-run"})
	if status != cli.ExitFindings || !strings.Contains(p.err.String(), ":1: entry 1: left out: INVALID_VALUE in gender") || !strings.Contains(p.err.String(), "1 Encounter") ||
		!strings.Contains(p.out.String(), "would load 1 people") {
		t.Errorf("status %d\n%s%s", status, p.out.String(), p.err.String())
	}
}

// A file that has no patients is a usage error, which names the cause.
func TestLoadRejectsOtherFiles(t *testing.T) {
	// Some causes show only at the end of the file. Without a node, the failure to connect might be reported first.
	fake := &fakeNode{people: map[string]string{}}
	server, err := fake.start(t.Context(), node.Settings{GRPC: "127.0.0.1:0"}, node.Deps{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Stop(context.Background()) }()
	for input, wantText := range map[string]string{"PK\x03\x04xl/": "an Excel workbook: save it as CSV", "NHS no,Surname,DOB\n9990000018,A,3/4/1975\n": "--dates dmy", `[{"resourceType":"Encounter"}]`: "is a file of Encounter"} {
		p := newTestProgram()
		if status := p.Run(t.Context(), []string{"load", cmdtest.WriteFile(t, input), "--grpc", server.GRPCAddress}); status != cli.ExitUsage || !strings.Contains(p.err.String(), wantText) || strings.Contains(p.err.String(), "load: input") {
			t.Errorf("%q: status %d, %s", input, status, p.err.String())
		}
	}
}

// Patients without NHS numbers require --test-numbers, and then get the same numbers from any file.
func TestLoadSynthea(t *testing.T) {
	fake := &fakeNode{people: map[string]string{}}
	server, err := fake.start(t.Context(), node.Settings{GRPC: "127.0.0.1:0"}, node.Deps{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Stop(context.Background()) }()
	const id = "e781e193-43ef-e822-b01b-0b8a15c21ad5"
	patient := `{"resourceType":"Patient","id":"` + id + `","identifier":[{"system":"http://hl7.org/fhir/sid/us-ssn","value":"999-74-1203"}],"name":[{"use":"official","family":"Walker122"}]}`
	bundle := `{"resourceType":"Bundle","type":"transaction","entry":[{"fullUrl":"urn:uuid:` + id + `","resource":` + patient + `,"request":{"method":"POST","url":"Patient"}},
		{"resource":{"resourceType":"Encounter","subject":{"reference":"urn:uuid:` + id + `"}}}]}`
	for name, text := range map[string]string{"a transaction": bundle, "a bulk export": patient + "\n" + `{"resourceType":"Patient"}` + "\n"} {
		file := cmdtest.WriteFile(t, text)
		rejected := newTestProgram()
		if status := rejected.Run(t.Context(), []string{"load", file, "--grpc", server.GRPCAddress}); status != cli.ExitUsage || !strings.Contains(rejected.err.String(), "--test-numbers") {
			t.Errorf("%s: status %d\n%s", name, status, rejected.err.String())
		}
		p := newTestProgram()
		_ = p.Run(t.Context(), []string{"load", file, "--test-numbers", "--grpc", server.GRPCAddress})
		output := p.err.String()
		if !strings.Contains(output, "given test numbers: 1") || strings.Contains(output, ":2: left out: it has neither an NHS number nor an id") != (name == "a bulk export") {
			t.Errorf("%s: %s", name, output)
		}
		if len(fake.people) != 1 || gjson.Get(fake.people["9630278022"], "name.0.family").Str != "Walker122" {
			t.Errorf("%s: %v", name, fake.people)
		}
	}
}
