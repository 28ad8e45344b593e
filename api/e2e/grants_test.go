package e2e

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// grant is a row of testdata/grants.txt.
type grant struct{ caller, needs string }

func readGrants(t *testing.T) map[string]grant {
	text, err := os.ReadFile("testdata/grants.txt")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]grant{}
	for line := range strings.Lines(string(text)) {
		if cells := strings.Split(line, "|"); len(cells) == 3 {
			rows[strings.TrimSpace(cells[0])] = grant{strings.TrimSpace(cells[1]), strings.TrimSpace(cells[2])}
		}
	}
	return rows
}

// grantRig has a production node with strict access, over the records that a sandbox node prepares.
type grantRig struct {
	*disclosureRig
	strict *disclosureRig
}

func newGrantRig(t *testing.T) grantRig {
	w := newDisclosureRig(t, "U", "9990000034")
	node := &rig{cluster: w.cluster, tokens: w.tokens, log: w.log}
	node.edge = newEdge(t, api.Config{Cluster: w.cluster, Access: access.Strict{Tokens: w.tokens}})
	if status, resp := w.operate(t, "POST", "domains", `{"domain":"dars-0001"}`); status != 200 {
		t.Fatal(status, resp)
	}
	return grantRig{w, &disclosureRig{T: t, rig: node, base: node.serve(t).URL, connection: node.dial(t)}}
}

// Every operation has a row in testdata/grants.txt, whether it is reached by HTTP, gRPC, a mailbox or the admin port. A
// caller who is authenticated but has been granted nothing is denied, and one with the row's grant is not.
// TestAdminPortServesOnlyOperators does the same for the rows of the admin port.
func TestEveryOperationNeedsAGrant(t *testing.T) {
	t.Parallel()
	g, rows := newGrantRig(t), readGrants(t)
	operations := g.everyOperation()
	for _, operation := range operations {
		if rows[operation] == (grant{}) {
			t.Errorf("%s has no row in testdata/grants.txt", operation)
		}
	}
	modes := map[string]access.Mode{"application": access.Application, "worker": access.HealthcareWorker, "patient": access.Patient}
	for _, operation := range slices.Sorted(maps.Keys(rows)) {
		row := rows[operation]
		if !slices.Contains(operations, operation) && !strings.Contains(operation, " /") {
			t.Errorf("%s is not an operation", operation)
		}
		switch row.caller {
		case "application", "worker", "patient":
			g.checkToken(operation, modes[row.caller], row.needs)
		case "owner":
			g.checkOwner(operation)
		case "mailbox":
			g.checkInbox(strings.TrimPrefix(operation, "inbox/"), row.needs)
		case "system":
			r := disclosureRequest{method: "GET", path: "/ssp/https%3A%2F%2Fp.example%2Fplan", headers: proxyHeaders()}
			if operation == "retrieval/ForwardRequest" {
				r.path, r.headers = "/ssp/https://p.example/fhir/metadata", proxyHeaders("Ssp-InteractionID", "other")
			}
			g.checkDenied(operation, "", r)
		case "operator":
			method, path, _ := strings.Cut(operation, " ")
			if ok, resp := g.strict.ask("", "worker", "HTTP", disclosureRequest{method: method, path: path}); ok {
				t.Errorf("the clients' port serves %s: %.300s", operation, resp)
			}
		case "anyone":
		default:
			t.Errorf("%s has an unknown kind of caller", operation)
		}
	}
}

// everyOperation lists the gRPC methods, the other operations of the access policies, the services' mailboxes and the
// services' admin routes.
func (g grantRig) everyOperation() []string {
	all := g.operations()
	for service, policy := range api.Rules() {
		for _, rule := range policy {
			isMethod := func(method string) bool { return strings.HasSuffix(method, "/"+rule.Operation) }
			if !slices.ContainsFunc(g.operations(), isMethod) {
				all = append(all, service+"/"+rule.Operation)
			}
		}
	}
	for _, id := range api.ServiceMailboxes() {
		all = append(all, "inbox/"+id)
	}
	for _, call := range g.edge.OperatorCalls() {
		all = append(all, call.Pattern)
	}
	return all
}

// request returns a valid request for an operation, and the gRPC method that carries it, if there is one.
func (g grantRig) request(operation string) (method string, r disclosureRequest) {
	if build := g.asking[operation]; build != nil {
		return operation, build(g.disclosureRig)
	}
	write := func(w *vertebrav1.WriteRequest) (string, disclosureRequest) {
		return "Locator/Write", disclosureRequest{message: w}
	}
	switch operation {
	case "locator/PutPerson":
		return g.request("Locator/Write")
	case "locator/PreviewPerson":
		preview := &vertebrav1.PreviewPerson{Put: &vertebrav1.PutPerson{Json: []byte(g.person(""))}}
		one := &vertebrav1.Operation{Operation: &vertebrav1.Operation_PreviewPerson{PreviewPerson: preview}}
		return "Locator/Stream", disclosureRequest{message: &vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{one}}}
	case "locator/PatchPerson":
		patch := &vertebrav1.PatchPerson{NhsNumber: g.number, Version: 1, RequestId: uuid.NewString(),
			Json: []byte(`{"patches":[{"op":"replace","path":"/gender","value":"unknown"}]}`)}
		return write(&vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PatchPerson{PatchPerson: patch}})
	case "retrieval/OpenDocument":
		return "", disclosureRequest{method: "GET", path: "/ssp/document"}
	}
	for _, s := range bulkSamples() {
		if operation == "bulk/"+s.operation {
			return "", disclosureRequest{method: s.method, path: s.path}
		}
	}
	g.Fatalf("%s: no request is known", operation)
	return "", r
}

// isDenial reports whether a response rejects its caller. The locator reports that for each item of a batch.
func isDenial(resp string) bool {
	const permissionDenied, unauthenticated = "\x08\x07", "\x08\x10" // the starts of gRPC statuses
	for _, start := range []string{"401 ", "403 ", permissionDenied, unauthenticated} {
		if strings.HasPrefix(resp, start) {
			return true
		}
	}
	return strings.HasPrefix(resp, "map[") && strings.Contains(resp, "ACCESS_DENIED")
}

// checkDenied sends a request without a token, and with each kind of token that has no scope.
func (g grantRig) checkDenied(operation, method string, r disclosureRequest) {
	g.Helper()
	for _, mode := range []access.Mode{"", access.Application, access.PrivilegedApplication, access.HealthcareWorker, access.Patient} {
		token := "unknown"
		if mode != "" {
			token = g.tokenWith(mode, "")
		}
		for _, over := range []string{"HTTP", "gRPC"} {
			if over == "gRPC" && method == "" {
				continue
			}
			writes := g.cluster.Writes()
			_, resp := g.strict.ask(method, token, over, r)
			if !isDenial(resp) || g.disclosed(resp) != "" || g.cluster.Writes() != writes {
				g.Errorf("%s over %s is not denied to the mode %q without a grant: %.400q", operation, over, mode, resp)
			}
		}
	}
}

func (g grantRig) tokenWith(mode access.Mode, scopes string) string {
	prefix := map[access.Mode]string{
		access.Application: "urn:nhsd:apim:app:level3:", access.HealthcareWorker: "urn:nhsd:apim:user-nhs-id:aal3:",
		access.Patient: "urn:nhsd:apim:user-nhs-login:P9:",
	}[mode]
	caller := callerOf(mode, strings.Fields(strings.ReplaceAll(scopes, "api:", prefix))...)
	if mode == access.Patient {
		caller.Patient = g.number
	}
	g.tokens[access.TokenID("granted")] = caller
	return "granted"
}

func (g grantRig) checkToken(operation string, mode access.Mode, scopes string) {
	g.Helper()
	method, r := g.request(operation)
	g.checkDenied(operation, method, r)
	if _, resp := g.strict.ask(method, g.tokenWith(mode, scopes), "HTTP", r); isDenial(resp) && !strings.Contains(resp, g.number) {
		g.Errorf("%s is denied with %s: %.500q", operation, scopes, resp)
	}
}

// checkOwner checks that only its owner can use a mailbox.
func (g grantRig) checkOwner(operation string) {
	g.Helper()
	r := exchanges()[strings.TrimPrefix(operation, "mailboxes/")](g.disclosureRig, "SENDER", g.post("1:1"))
	g.checkDenied(operation, "", r)
	if _, resp := g.strict.exchange("OTHER", mailboxes.FormatV2, r); !isDenial(resp) {
		g.Errorf("%s is not denied to another mailbox: %.300s", operation, resp)
	}
}

// checkInbox checks that a service's mailbox accepts only a sender that has been granted the workflow. A sandbox warns.
func (g grantRig) checkInbox(id, workflow string) {
	g.Helper()
	register := func(m mailboxes.Mailbox) {
		rule := txn.Rule("", func(tx *txn.Tx) error { return mailboxes.Register(tx, m) })
		if _, err := g.cluster.Update(g.Context(), mailboxes.RegistrySubject(m.ID), record.RequestID{}, rule); err != nil {
			g.Fatal(err)
		}
	}
	register(mailboxes.Mailbox{ID: id, ODS: "X26", Password: "p", SharedKey: "k", Service: true})
	file := disclosureRequest{method: "POST", path: "/messageexchange/OTHER/outbox", body: g.number,
		headers: []string{"Mex-To", id, "Mex-Workflowid", workflow, "Mex-Subject", "File", "Mex-Localid", "1"}}
	for granted, want := range map[string]bool{"": false, "LETTERS": false, workflow: true, "*": true} {
		sender := mailboxNamed("OTHER")
		sender.Sends = strings.Fields(granted)
		register(sender)
		ok, resp := g.strict.exchange("OTHER", mailboxes.FormatV2, file)
		if ok != want || !ok && !(strings.HasPrefix(resp, "417") && strings.Contains(resp, "--sends")) {
			g.Errorf("%s from a mailbox that may send %q: %s", id, granted, resp)
		}
		if ok, resp = g.exchange("OTHER", mailboxes.FormatV2, file); !ok || strings.Contains(resp, "workflow-not-granted") == want {
			g.Errorf("in a sandbox, %s from a mailbox that may send %q: %s", id, granted, resp)
		}
	}
}

func TestOnlyAListedPracticeRegistersPatients(t *testing.T) {
	t.Parallel()
	const operation = "PracticeRegistration/CreateRegistrationTask"
	g := newGrantRig(t)
	apply := func(on *disclosureRig) (bool, string) {
		return on.ask(operation, g.tokenWith(access.Patient, "api:register-with-a-gp-surgery"), "HTTP", g.asking[operation](g.disclosureRig))
	}
	if ok, resp := apply(g.disclosureRig); !ok || !strings.Contains(resp, "practice-not-listed") {
		t.Errorf("a sandbox: %s", resp)
	}
	if _, resp := apply(g.strict); !strings.HasPrefix(resp, "422") || !strings.Contains(resp, "directory load") {
		t.Errorf("an organisation that is not listed: %s", resp)
	}
	if status, resp := g.operate(t, "POST", "directory/organisations", `[{"organisation":{"code":"A83008","primaryRole":"RO177","otherRole":"RO76"}}]`); status != 200 {
		t.Fatal(status, resp)
	}
	if ok, resp := apply(g.strict); !ok || strings.Contains(resp, "practice-not-listed") {
		t.Errorf("a listed practice: %s", resp)
	}
}
