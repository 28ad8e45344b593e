package system

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/app"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/lab/testenv"
)

// restrictedPerson is a restricted patient. Only the callers listed in docs/operations/threat-model.md may see its hiddenDetails.
const restrictedPerson = `{"resource":{"resourceType":"Patient","id":"9990000042","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000042"}],` +
	`"meta":{"security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":"R"}]},"name":[{"id":"1","use":"usual","given":["Jane"],"family":"Quincey"}],"gender":"female","birthDate":"1984-03-02",` +
	`"address":[{"id":"2","use":"home","line":["1 Secret Street","","Leeds"],"postalCode":"LS1 6AE"}],"telecom":[{"id":"3","system":"phone","use":"mobile","value":"01632960587"}],` +
	`"contact":[{"id":"5","relationship":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v2-0131","code":"C"}]}],"telecom":[{"system":"phone","value":"01632960111"}]}],` +
	`"generalPractitioner":[{"id":"6","type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Y12345"}}]}}`

var hiddenDetails = []string{"Secret Street", "LS1 6AE", "01632960587", "01632960111", "Y12345"}

func hiddenDetail(text string) string {
	for _, detail := range hiddenDetails {
		if strings.Contains(strings.ToLower(text), strings.ToLower(detail)) {
			return detail
		}
	}
	return ""
}

// printsWholeRecord reports whether docs/operations/threat-model.md allows a command to print an unredacted record.
func printsWholeRecord(command string) bool {
	return command == "history" || command == "backup person"
}

// commandsTried returns the arguments for each command that contacts a node or reads its data directory. A leading !
// means that the command should fail. Standard input is an NHS number and one more line.
func commandsTried(data, token, file string) map[string]string {
	return map[string]string{
		"access app":            "a --scope eps:dispensing",
		"access domain":         "dars-0002",
		"access issuer add":     "https://example.org --jwks-url https://example.org/keys --audience a",
		"access issuer remove":  "https://example.org",
		"access issuer show":    "!https://example.com",
		"access key add":        "!a " + file,
		"access key new":        "a " + file + ".key",
		"access token":          "!a --key " + file,
		"access key remove":     "a k",
		"access limit":          "each --quota 30000/1m",
		"access list":           "",
		"access remove":         "!b",
		"access limits":         "",
		"access org add":        "RR8",
		"access org remove":     "RR8",
		"access org show":       "!RR9",
		"access permission":     "a A83008 --type http://snomed.info/sct|736253002",
		"access session end":    "9990000042",
		"access show":           "a",
		"audit archive":         "",
		"audit export":          "--token-file " + token,
		"audit person":          "--token-file " + token,
		"audit ship":            "!--data " + data,
		"audit user":            "1 --token-file " + token,
		"audit verify":          "--data " + data,
		"backup cancel":         "!",
		"backup create":         data + "-archive",
		"backup delete":         "!" + data + "-archive none",
		"backup prune":          "!" + data + "-no-archive --keep 1h",
		"backup list":           data + "-archive",
		"backup person":         data + "-archive",
		"backup restore":        data + "-archive --data " + data + "-restored --node-id n1 --dc dc1",
		"backup schedule":       "--off",
		"backup status":         "",
		"backup verify":         data + "-archive",
		"cards key list":        "",
		"cards key new":         "",
		"cards key remove":      "!k",
		"check":                 "--data " + data,
		"cluster add":           "!n9",
		"cluster can-stop":      "!n9",
		"cluster cancel":        "!1",
		"cluster check":         "",
		"cluster drain":         "!n9",
		"cluster explain":       "",
		"cluster finalise":      "",
		"cluster maintenance":   "off",
		"cluster merge":         "!8 9",
		"cluster move":          "!1 --to n9",
		"cluster nodes":         "",
		"cluster reload":        "",
		"cluster remove":        "!n9",
		"cluster replicas":      "1",
		"cluster shards":        "",
		"cluster slow":          "",
		"cluster split":         "!9",
		"cluster status":        "",
		"cluster transfer":      "!1 --to n9",
		"deaths review":         "",
		"events area":           "--postcode LS2 --authority E08000035",
		"events dead-letters":   "",
		"events replay":         "!--mailbox M1 --since 2026-11-20T12:00:00Z",
		"events resend":         "!1",
		"events stage":          "vaccinations-1 deprecated",
		"events system":         "--asid 200000000115 --ods A83008",
		"events webhook add":    "--criteria eventType=pds-change-of-gp-2 --url http://127.0.0.1:1/a",
		"events webhook end":    "!1",
		"events webhook list":   "",
		"events webhook resume": "",
		"history":               "",
		"import":                "!" + file + " --to " + data + "-imported",
		"load":                  "!" + file,
		"mailbox add":           "M1 --ods A83008",
		"mailbox list":          "",
		"mailbox remove":        "!M9",
		"recover":               "--data " + data,
		"ready":                 "",
		"licences":              "",
		"version":               "",

		"events discard":           "!1",
		"events subscription end":  "!1",
		"events subscription list": "",

		"erasure checked":            "",
		"erasure forget-destination": "!/gone",
		"erasure list":               "",
		"erasure plan":               "",
		"erasure reapply":            "",
		"erasure run":                "!--reason case --confirm WRONG",
		"retention clear":            "implants",
		"retention hold":             "case --reason inquest",
		"retention holds":            "",
		"retention release":          "case --reason closed",
		"retention set":              "implants --years 30 --yes",
		"retention show":             "",

		"validation clear":   "!other",
		"validation enforce": "sender pointer-format",
		"validation faults":  "",
		"validation list":    "",
		"validation warn":    "sender code-case",

		"directory load":          "!--as epraccur " + file,
		"directory system add":    "!" + file,
		"directory system list":   "",
		"directory system remove": "!200000000902",
	}
}

// eachCommand calls do with the name of each leaf command. It skips those that only run or benchmark nodes, or generate
// patients or keys, because they cannot disclose a record.
func eachCommand(of *cobra.Command, words string, do func(words string)) {
	for _, command := range of.Commands() {
		switch name := strings.TrimSpace(words + " " + command.Name()); {
		case name == "bench", name == "certs", name == "dev", name == "generate", name == "manual", name == "serve":
		case command.HasSubCommands():
			eachCommand(command, name, do)
		default:
			do(name)
		}
	}
}

// pages records the patterns that are registered with it.
type pages []string

func (p *pages) Handle(pattern string, _ http.Handler) { *p = append(*p, pattern) }

func (p *pages) HandleFunc(pattern string, _ func(http.ResponseWriter, *http.Request)) {
	*p = append(*p, pattern)
}

// TestAdminDisclosure runs every command and requests every built-in admin route on a node with a restricted patient.
// The patient's address must not appear in any output, response or log. TestDisclosurePaths does the same for the services.
func TestAdminDisclosure(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, dir := builtBinary(t), t.TempDir()
	data, people, wrong, token := filepath.Join(dir, "data"), filepath.Join(dir, "people"), filepath.Join(dir, "wrong"), filepath.Join(dir, "token")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(people, restrictedPerson+"\n")
	write(wrong, strings.Replace(restrictedPerson, `"female"`, `"Secret Street"`, 1)+"\n")
	running := startProcess(t, binary, "dev", "--patients", "0", "--load", people, "--data", data, "--log-level", "debug")
	post := func(url, body string) string {
		resp, err := http.Post(url, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	write(token, gjson.Get(post(running.base()+"/sandbox/v1/token", `{"persona":"app:auditor"}`), "access_token").String())
	get(t, running.base()+"/personal-demographics/FHIR/R4/Patient?family=Quincey&birthdate=eq1984-03-02&address-postalcode=LS1%206AE")

	tried := commandsTried(data, token, wrong)
	run := func(words string) {
		arguments, known := tried[words]
		if !known {
			t.Errorf("%s: it is not known what it prints of restricted people", words)
			return
		}
		arguments, rejected := strings.CutPrefix(arguments, "!")
		var out cmdtest.LockedBuffer
		p := app.Application{
			Runner: node.Runner{
				Program:   cli.Program{Stdout: &out, Stderr: &out, Stdin: strings.NewReader("9990000042\nkey\n"), Environ: []string{"VERTEBRA_ADMIN=" + running.admin, "VERTEBRA_GRPC=" + running.grpc}, People: cli.SyntheticPatients},
				StartNode: node.Start,
			},
			Check: node.CheckData,
		}
		status := p.Run(t.Context(), append(strings.Fields(words), strings.Fields(arguments)...))
		if (status != 0) != rejected {
			t.Errorf("%s %s: status %d: %s", words, arguments, status, out.String())
		}
		if rejected {
			t.Logf("%s: %s", words, out.String())
		}
		if detail := hiddenDetail(out.String()); (detail != "") != printsWholeRecord(words) {
			t.Errorf("%s tells %q: %.2000s", words, detail, out.String())
		}
	}
	eachCommand((&app.Application{}).RootCommand(), "", func(words string) {
		if words != "check" && words != "recover" { // these need a stopped node
			run(words)
		}
	})

	all := pages{"POST /admin/v1/audit", "GET /debug/pprof/goroutine?debug=2", "GET /debug/pprof/heap?debug=1"}
	node.AdminPages(&all, nil, nil)
	(&node.ClusterAPI{}).Route(&all)
	for _, page := range all {
		method, path, _ := strings.Cut(page, " ")
		url := "http://" + running.admin + strings.ReplaceAll(path, "{id}", "n9")
		resp := ""
		switch {
		case method == http.MethodPost:
			resp = post(url, `{}`)
		case strings.HasSuffix(path, "/profile"), strings.HasSuffix(path, "/trace"):
			_, resp = get(t, url+"?seconds=1")
		default:
			_, resp = get(t, url)
		}
		if detail := hiddenDetail(resp); detail != "" || resp == "" {
			t.Errorf("%s tells %q: %.2000s", page, detail, resp)
		}
	}
	if _, err := running.stop(); err != nil {
		t.Error(err)
	}
	run("check")
	run("recover")
	for what, text := range map[string]string{"the log": running.log.String(), "the output": running.out.String(), "the command line": fmt.Sprint(running.Args())} {
		if detail := hiddenDetail(text); detail != "" {
			t.Errorf("%s tells %s: %s", what, detail, text)
		}
	}
}
