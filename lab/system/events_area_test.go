package system

import (
	"bytes"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/app"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
)

// A subscription by local authority warns until a postcode file has been loaded, and then receives the events of
// patients at the file's postcodes.
func TestPostcodeFileEnablesAreaSubscriptions(t *testing.T) {
	t.Parallel()
	const subscribe = `
> POST //nems/STU3/Subscription
> Authorization: as nems:A83008
> fromASID: 200000000115
> toASID: 999999999999
> InteractionID: urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost
> Content-Type: application/fhir+json
| {"resourceType":"Subscription","status":"requested","reason":"Health visiting",
| "contact":[{"system":"url","value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],
| "criteria":"/Bundle?type=message&subscriptionRuleType=UHV_POSTCODE_LACODE&Organization.identifier=E08000033&MessageHeader.event=pds-change-of-address-1",
| "channel":{"type":"message","endpoint":"A83008OT001"}}
< 201
`
	move := func(number, postcode string) string {
		return `
> GET /Patient/` + number + `
> Authorization: as user:clinician
$ address address.0.id
> PATCH /Patient/` + number + `
> Authorization: as user:clinician
> If-Match: W/"1"
> Content-Type: application/json-patch+json
| {"patches":[{"op":"replace","path":"/address/0","value":{"id":"{address}","use":"home","period":{"start":"2026-02-01"},
| "line":["2 Sample Street","","","Sampletown",""],"postalCode":"` + postcode + `"}}]}
< 200`
	}
	player := startMailboxes(t)
	player.seed = []byte(`{"reset":true,"seed":{"mailboxes":"fixtures","patients":["9995000008","9994197665"]}}`)
	player.play(t, subscribe+`issue.0.severity = "warning"
issue.0.diagnostics ~ No postcode is known to lie in E08000033`)

	var out bytes.Buffer
	p := &app.Application{Runner: node.Runner{Program: cli.Program{Stdout: &out, Stderr: &out, Environ: []string{"VERTEBRA_ADMIN=" + strings.TrimPrefix(player.admin, "http://")},
		Stdin: strings.NewReader("pcds;oslaua\r\nHX2 7JN;E08000033\r\nHX3;E08000032\r\nHX2 7JP;\r\n")}}}
	status := p.Run(t.Context(), []string{"events", "area", "-"})
	if want := "loaded 1 postcodes and 1 other entries; skipped 1 rows without an area\n"; status != 0 || out.String() != want {
		t.Fatalf("status %d, output %q, want %q", status, out.String(), want)
	}

	player.runSteps(t, subscribe+"issue !"+move("9995000008", "HX2 7JN")+move("9994197665", "HX2 7JP")+`
> POST //sandbox/v1/clock
| {"advance":"PT1S"}
< 200
> GET //messageexchange/A83008OT001/inbox
> Authorization: mailbox A83008OT001
> Accept: application/vnd.mesh.v2+json
messages.# = 1`)
}
