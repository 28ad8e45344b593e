package system

import (
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// registrationRow describes a command that registers something.
type registrationRow struct {
	command string
	// name has the arguments that identify the registration.
	name string
	// settings has two values for each flag.
	settings map[string][2]string
	// If set, show is the command that prints the registration. Otherwise the command's own output is used.
	show string
	// If set, field is the part of show's JSON that has the registration.
	field string
	// others lists the flags that set nothing which can be shown.
	others []string
}

// registrationRows returns the rows. keys are two files with different key sets, and webhook is the ID of a webhook.
func registrationRows(keys [2]string, webhook, archive string) []registrationRow {
	const snomed = "http://snomed.info/sct|"
	onOff := [2]string{"true", "false"}
	urls := [2]string{"https://one.example/keys", "https://two.example/keys"}
	limit := map[string][2]string{"quota": {"3000/1m", "4000/1m"}, "spike": {"100", "200"}}
	// The time of a provider's registration is no setting, and changes with its keys.
	const issuerSettings = "{issuer,provider,audiences,keys,keysUrl,rolesUrl}"
	return []registrationRow{{
		command: "access app", name: "my-system", show: "access show my-system",
		settings: map[string][2]string{
			"name": {"One", "Two"}, "organisation": {"RR8", "X26"}, "scope": {"mns:subscribe", "bulk:group"},
			"attribute": {"return-confidential-reason-for-removal", "return-nhs-record-sharing-consent"},
			"jwks-url":  urls, "privileged": onOff, "certificate-bound": onOff,
		},
	}, {
		command: "access issuer add", name: "https://staff.example", show: "access issuer show https://staff.example",
		field: issuerSettings,
		settings: map[string][2]string{
			"jwks-url": urls, "audience": {"a,b", "c"}, "roles-url": {urls[0] + "/{user}", urls[1] + "/{user}"},
		},
	}, {
		command: "access issuer add", name: "https://login.example", show: "access issuer show https://login.example",
		field:    issuerSettings,
		settings: map[string][2]string{"provider": {"nhs-login", "cis2"}, "jwks": keys, "audience": {"a", "b"}},
	}, {
		command: "access org add", name: "A83008", show: "access org show A83008",
		settings: map[string][2]string{"name": {"One", "Two"}, "asid": {"300000000001,300000000002", "300000000003"}},
	}, {
		command: "access permission", name: "my-system A83008", show: "access list",
		settings: map[string][2]string{
			"type": {snomed + "736253002", snomed + "861421000000109"}, "flag": {"allow-all-pointer-types", ""},
		},
	}, {
		command: "access limit", name: "application my-system", show: "access limits my-system",
		settings: map[string][2]string{"quota": limit["quota"], "spike": limit["spike"], "weight": {"2", "0"}},
	},
		{command: "access limit", name: "all", show: "access limits", settings: limit},
		{command: "access limit", name: "each", show: "access limits", settings: limit},
		{command: "access limit", name: "service summaries", show: "access limits", settings: limit},
		{command: "access limit", name: "operation demographics/CreatePatient", show: "access limits", settings: limit},
		{
			command: "mailbox add", name: "BOX1", show: "mailbox add BOX1", others: []string{"ods", "renamed", "secrets"},
			settings: map[string][2]string{
				"name": {"One", "Two"}, "organisation": {"RR8", "RX1"}, "billing-entity": {"One", ""},
				"receives": {"RESULTS,LETTERS", "LETTERS"}, "sends": {"ONE", "TWO"}, "strict": onOff, "service": onOff,
			},
		}, {
			command: "events area", name: "--postcode LS16AE", others: []string{"postcode", "practice"},
			settings: map[string][2]string{
				"authority": {"E08000035", "E08000032"}, "ccg": {"15F", ""}, "country": {"E92000001", "W92000004"},
			},
		}, {
			command: "events webhook add", name: "--replace " + webhook, show: "events webhook list",
			others: []string{"replace", "app", "organisation"},
			settings: map[string][2]string{
				"criteria": {"eventType=pds-change-of-gp-2", "eventType=pds-death-notification-2"},
				"url":      {"http://127.0.0.1:1/one", "http://127.0.0.1:1/two"},
			},
		}, {
			command: "backup schedule", name: archive, show: "backup status --json", others: []string{"off", "yes"},
			field: "schedule.[archive,every,keep,rate,verifyEvery,appendOnly]",
			settings: map[string][2]string{
				"every": {"48h", "72h"}, "keep": {"500h", "600h"}, "rate": {"20MiB", "30MiB"},
				"verify-every": {"100h", "200h"}, "append-only": {"false", "true"},
			},
		},
	}
}

// erasesNoSetting reports whether a command that has flags needs no row: it registers nothing, or has one setting only.
func erasesNoSetting(command string) bool {
	group, _, _ := strings.Cut(command, " ")
	return slices.Contains([]string{"audit", "cluster", "deaths", "erasure"}, group) || slices.Contains([]string{
		"access domain", "access list", "access token", "backup create", "backup delete", "backup list", "backup person",
		"backup prune", "backup restore", "backup status", "backup verify", "check", "directory load", "events replay",
		"events subscription list", "events system", "history", "import", "licences", "load", "ready", "recover",
		"retention hold", "retention release", "retention set", "version",
	}, command)
}

// Every flag of every command must be in a row, unless the command is known to need none.
func TestEveryRegistrationHasARow(t *testing.T) {
	covered := map[string]bool{}
	for _, row := range registrationRows([2]string{}, "", "") {
		for _, flag := range slices.Concat(slices.Collect(maps.Keys(row.settings)), row.others) {
			covered[row.command+" --"+flag] = true
		}
	}
	root := newTestProgram().RootCommand()
	eachCommand(root, "", func(words string) {
		command, _, err := root.Find(strings.Fields(words))
		if err != nil {
			t.Fatal(err)
		}
		command.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			connects := flag.Name == "admin" || flag.Name == "certs"
			if !connects && !covered[words+" --"+flag.Name] && !erasesNoSetting(words) {
				t.Errorf("%s --%s is in no row of registrationRows", words, flag.Name)
			}
		})
	})
}

// commandRunner runs commands against one node.
type commandRunner struct {
	t     *testing.T
	admin string
}

// run returns the output of a command that must succeed. The command's words are separated by spaces.
func (r commandRunner) run(command, stdin string) string {
	r.t.Helper()
	p := newTestProgram("VERTEBRA_OPERATOR_ADMIN=" + r.admin)
	p.Stdin = strings.NewReader(stdin)
	if status := p.Run(r.t.Context(), strings.Fields(command)); status != 0 {
		r.t.Fatalf("%s: status %d: %s", command, status, p.err.String())
	}
	return p.out.String()
}

// apply runs a row's command with some flags, and returns the registration afterwards.
func (r commandRunner) apply(row registrationRow, flags map[string]string) string {
	r.t.Helper()
	command := row.command + " " + row.name
	for flag, value := range flags {
		command += " --" + flag + "=" + value
	}
	out := r.run(command, "")
	if row.show != "" {
		out = r.run(row.show, "")
	}
	if row.field != "" {
		return gjson.Get(out, row.field).Raw
	}
	return out
}

// A command with one flag has the same effect as one that repeats all the other settings too.
func TestACommandChangesOnlyWhatItsFlagsName(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--nodes", "1")
	r := commandRunner{t, node.admin}
	key := string((&strictProxy{key: resultOf(rsa.GenerateKey(rand.Reader, 2048)).must(t)}).jwk())
	keys := [2]string{
		cmdtest.WriteFile(t, key),
		cmdtest.WriteFile(t, strings.Replace(key, `"kid":"`, `"kid":"other-`, 1)),
	}
	r.run("mailbox add BOX1 --ods A83008", "password\nkey\n")
	created := r.run("events webhook add --criteria eventType=pds-change-of-gp-2 --url http://127.0.0.1:1", "")
	webhook, _, _ := strings.Cut(created, "\t")
	for _, row := range registrationRows(keys, webhook, t.TempDir()) {
		first := map[string]string{}
		for flag, values := range row.settings {
			first[flag] = values[0]
		}
		for flag, values := range row.settings {
			all := maps.Clone(first)
			all[flag] = values[1]
			want := r.apply(row, all)
			if before := r.apply(row, first); before == want {
				t.Errorf("%s: --%s changes nothing: %s", row.command, flag, want)
			}
			if got := r.apply(row, map[string]string{flag: values[1]}); got != want {
				t.Errorf("%s %s --%s gives\n%s\nwant\n%s", row.command, row.name, flag, got, want)
			}
		}
	}
	r.run("backup schedule --off", "")
	checkRelatedSettings(r, keys[0])
	checkMailboxSecrets(r, node)
}

// checkRelatedSettings checks the settings that depend on each other, or on more than the flags.
func checkRelatedSettings(r commandRunner, keys string) {
	for _, step := range []struct{ command, stdin, path, want string }{
		{"access issuer add https://new.example", "", "[provider]", `["cis2"]`},
		{"access issuer add https://new.example --jwks " + keys, "", "[keys.#,keysUrl]", `[1]`},
		{"access issuer add https://new.example --jwks-url https://k.test", "", "[keys.#,keysUrl]", `["https://k.test"]`},
		{"access issuer add https://new.example --jwks " + keys, "", "[keys.#,keysUrl]", `[1]`},
		{"access issuer add https://new.example --jwks=", "", "[keys.#,keysUrl]", `[]`},
		// The systems that a changed list drops are free for another organisation.
		{"access org add RX1 --asid 300000000011,300000000012", "", "asids.#", `2`},
		{"access org add RX1 --asid 300000000012", "", "asids.#", `1`},
		{"access org add RX2 --asid 300000000011", "", "asids.#", `1`},
		{"events area -", "postcode,authority,ccg\nLS2 7AA,E08000035,15F\n", "", ""},
		{"events area --postcode LS27AA --ccg 03R", "", "[authority,ccg]", `["E08000035","03R"]`},
		// Without any setting, a command that has no other way of doing so removes the registration.
		{"access limit service summaries", "", "", ""},
		{"access limit service summaries --spike 7", "", "[to.quota,to.spike]", `[7]`},
		{"access permission my-system RX1 --flag allow-all-pointer-types", "", "permissions.#", `1`},
		{"access permission my-system RX1", "", "", ""},
		{"access permission my-system RX1 --type=", "", "[permissions]", `[]`},
	} {
		out := r.run(step.command, step.stdin)
		if got := gjson.Get(out, step.path).Raw; step.path != "" && got != step.want {
			r.t.Errorf("%s: %s is %s, want %s", step.command, step.path, got, step.want)
		}
	}
}

// checkMailboxSecrets checks that secrets and settings change independently, and that no secret is printed.
func checkMailboxSecrets(r commandRunner, node *process) {
	opens := func(password string) bool {
		inbox := node.base() + "/messageexchange/BOX2/inbox"
		req := resultOf(http.NewRequestWithContext(r.t.Context(), "GET", inbox, nil)).must(r.t)
		req.Header = call.Mailbox{ID: "BOX2", Password: password, Key: "shared-secret"}.AuthHeader()
		resp := resultOf(plainClient.Do(req)).must(r.t)
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}
	r.run("mailbox add BOX2 --ods A83008 --receives RESULTS", "first-secret\nshared-secret\n")
	r.run("mailbox add BOX2 --ods A83008", "first-secret\nshared-secret\n") // a script may run again
	// In a shell loop, standard input has the IDs of the next mailboxes.
	loop := newTestProgram("VERTEBRA_OPERATOR_ADMIN=" + r.admin)
	ids := strings.NewReader("BOX3\nBOX4\n")
	loop.Stdin = ids
	if status := loop.Run(r.t.Context(), strings.Fields("mailbox add BOX2 --strict")); status != 0 || ids.Len() == 0 {
		r.t.Errorf("status %d, with %d bytes of standard input left", status, ids.Len())
	}
	if !opens("first-secret") {
		r.t.Error("a command without secrets has changed them")
	}
	replace := newTestProgram("VERTEBRA_OPERATOR_ADMIN=" + r.admin)
	replace.Stdin = strings.NewReader("second-secret\nshared-secret\n")
	replace.Run(r.t.Context(), strings.Fields("mailbox add BOX2 --secrets -"))
	printed := replace.out.String() + replace.err.String()
	if !strings.Contains(printed, "replaced the password") || strings.Contains(printed, "-secret") {
		r.t.Errorf("new secrets are reported as %s", printed)
	}
	if before, after := loop.out.String(), r.run("mailbox add BOX2", ""); after != before {
		r.t.Errorf("new secrets have changed\n%s\nto\n%s", before, after)
	}
	testenv.Eventually(r.t, "the new password opens the mailbox", func() bool { return opens("second-secret") })

	for _, c := range []struct{ arguments, stdin, want string }{
		{"BOX3 --ods A83008", "", "a password and a shared key are required"},
		{"BOX3 --secrets -", "password\nkey\n", "the ODS code of its owner is required"},
		{"../BOX3 --ods A83008", "password\nkey\n", "1 to 40 letters and digits"},
		{strings.Repeat("B", 2000) + " --ods A83008", "password\nkey\n", "1 to 40 letters and digits"},
		{"BOX2 --ods A83008", "BOX3\nBOX4\n", "pass --secrets - to replace them"},
		{"BOX2 --ods RR8", "", "cannot be transferred"},
	} {
		p := newTestProgram("VERTEBRA_OPERATOR_ADMIN=" + r.admin)
		p.Stdin = strings.NewReader(c.stdin)
		status := p.Run(r.t.Context(), strings.Fields("mailbox add "+c.arguments))
		if status != cli.ExitUsage || !strings.Contains(p.err.String(), c.want) {
			r.t.Errorf("mailbox add %.40s: status %d: %s", c.arguments, status, p.err.String())
		}
	}
}

// A node of 0.10 can only replace a registration, and must not be sent part of one.
func TestAnOlderNodeGetsNoPartialRegistration(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /admin/v1/mailboxes", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	older := httptest.NewServer(mux)
	defer older.Close()
	p := newTestProgram("VERTEBRA_OPERATOR_ADMIN=" + older.Listener.Addr().String())
	status := p.Run(t.Context(), strings.Fields("mailbox add BOX1 --sends LETTERS"))
	if status != cli.ExitFailed || !strings.Contains(p.err.String(), "earlier release") {
		t.Errorf("status %d: %s", status, p.err.String())
	}
}

func TestClusterCommandsAreAudited(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--nodes", "1")
	r := commandRunner{t, node.admin}
	r.run("cluster maintenance 1h", "")
	r.run("cluster reload", "")
	r.run("cluster check", "")
	persona := strings.NewReader(`{"persona":"app:auditor"}`)
	req := resultOf(http.NewRequestWithContext(t.Context(), "POST", node.base()+"/sandbox/v1/token", persona)).must(t)
	resp := resultOf(plainClient.Do(req)).must(t)
	defer resp.Body.Close()
	token := cmdtest.WriteFile(t, gjson.GetBytes(resultOf(io.ReadAll(resp.Body)).must(t), "access_token").Str)
	for _, path := range []string{"maintenance", "reload", "check"} {
		testenv.Eventually(t, "the audit log has "+path, func() bool {
			return strings.Contains(r.run("audit export --token-file "+token, ""), "POST /cluster/v1/"+path)
		})
	}
}
