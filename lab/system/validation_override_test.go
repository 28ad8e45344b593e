package system

import (
	"html"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/cmd/vertebra/app"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/lab/testenv"
)

// untidyProfile breaks the rule white-space.
const untidyProfile = " https://example.org/untidy"

// overriddenWrites returns the names of the examples that an override must cover.
func overriddenWrites() []string {
	return append(slices.Collect(maps.Keys(validatedWrites)), "apply-to-practice", "create-implant", "remove-implant",
		"grant-proxy-role", "request-proxy-access", "report-result", "decline-invitations")
}

// withUntidyWrites returns the OpenAPI document with a fault of form in the example of each validated write.
func withUntidyWrites(t *testing.T, text string) gjson.Result {
	document := gjson.Parse(text)
	for _, name := range overriddenWrites() {
		example := document.Get("components.examples." + name + ".value")
		resource, err := fhir.ParseJSON([]byte(example.String()))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if resource.Get("meta") == nil {
			resource.Set("meta", fhir.NewObject())
		}
		meta := resource.Get("meta")
		meta.Set("profile", fhir.NewArray(append(meta.Get("profile").List(), fhir.NewString(untidyProfile))...))
		document = gjson.Parse(document.Raw[:example.Index] + string(resource.JSON()) + document.Raw[example.Index+len(example.Raw):])
	}
	return document
}

// TestOverrideHoldsForEveryWrite sends the documented examples with a fault of form in each validated write. The write
// must be rejected and counted, and must succeed once an operator has overridden the rule for the sender.
func TestOverrideHoldsForEveryWrite(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	s := exampleSandbox{process: startProcess(t, builtBinary(t), "dev", "--patients", "10")}
	run := func(want int, args ...string) string {
		t.Helper()
		var out cmdtest.LockedBuffer
		p := app.Application{Runner: node.Runner{Program: cli.Program{Stdout: &out, Stderr: &out, Environ: []string{"VERTEBRA_ADMIN=" + s.admin}}}}
		if status := p.Run(t.Context(), append([]string{"validation"}, args...)); status != want {
			t.Errorf("validation %v: status %d: %s", args, status, out.String())
		}
		return out.String()
	}
	admin := func(path string) string {
		_, text := get(t, "http://"+s.admin+path)
		return html.UnescapeString(text)
	}
	latest := func() gjson.Result {
		return gjson.Get(admin("/admin/v1/validation/faults"), `faults.#(rule=="white-space")`)
	}

	_, text := s.call(t, "GET", "/openapi3.json", "")
	document, chosen := withUntidyWrites(t, text), map[string]string{}
	run(0, "warn", "bystander", "white-space")
	var sender string
	for _, e := range describedRounds(t, document)[0] {
		name := e.step.Get("example").Str
		if !slices.Contains(overriddenWrites(), name) {
			s.sendDescribed(t, document, e, chosen)
			continue
		}
		var warned int64
		e.before = func(body string, send func(string) (int, string)) {
			if status, response := send(body); status != http.StatusBadRequest || !strings.Contains(response, "meta") {
				t.Errorf("%s without an override: %d %.400s", name, status, response)
			}
			sender, warned = latest().Get("application").Str, latest().Get("warned").Int()
			run(0, "warn", sender, "white-space", "code-case")
			dangerous := strings.Replace(body, `"`+untidyProfile+`"]`, `"`+untidyProfile+`"],"security":[{"code":" R"}]`, 1)
			if status, response := send(dangerous); status != http.StatusBadRequest || strings.Contains(response, "meta.profile") {
				t.Errorf("%s with a protective fault: %d %.400s", name, status, response)
			}
		}
		s.sendDescribed(t, document, e, chosen)
		if got := latest().Get("warned").Int(); got != warned+1 {
			t.Errorf("%s: %d warnings, after %d", name, got, warned)
		}
		run(0, "clear", sender)
	}

	for _, test := range []struct{ got, want string }{
		{run(cli.ExitUsage, "warn", sender, "date"), "protects patients"},
		{run(0, "list"), "bystander"},
		{run(0, "faults"), "meta.profile"},
		{admin("/metrics"), `vertebra_api_validation_warnings_total{rule="white-space",service="summaries"} 2`},
		{admin("/metrics"), `vertebra_api_validation_rejections_total{rule="format",service="summaries"} 2`},
		{admin("/console/"), "white-space"},
		{admin("/console/validation"), "vertebra validation warn " + sender + " white-space"},
		{admin("/console/validation"), "vertebra validation clear bystander"},
	} {
		if !strings.Contains(test.got, test.want) {
			t.Errorf("%q is missing in %.1000s", test.want, test.got)
		}
	}
}
