package system

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"vertebra/api"
	"vertebra/api/client"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// strictSandbox is a sandbox with strict access, in which a registered caller takes the place of each persona.
type strictSandbox struct {
	exampleSandbox
	*registrar
	apis    []string
	clients map[string]*client.Client
}

func startStrictSandbox(t *testing.T) *strictSandbox {
	t.Helper()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "10", "--access", "strict")
	return &strictSandbox{
		exampleSandbox{process: node}, newRegistrar(t, node.admin), documentedAPIs(t), map[string]*client.Client{},
	}
}

// fixtureOwners lists the personas whose applications the sandbox's fixtures name.
var fixtureOwners = map[string]bool{"user:clinician": true, "app": true, "app:mns": true, "app:bulk-dars": true}

// signIn registers a caller with a persona's rights, if necessary, and returns a token from the token endpoint.
func (s *strictSandbox) signIn(persona string) string {
	t := s.t
	t.Helper()
	if s.clients[persona] == nil {
		c, known := access.PersonaCaller(persona)
		if !known {
			t.Fatalf("there is no persona %s", persona)
		}
		if !fixtureOwners[persona] {
			c.Application = fmt.Sprint("system-", len(s.clients))
		}
		credentials := s.register(c, scopesToRegister(c, s.apis)...)
		s.clients[persona] = connectClient(t, client.Config{Endpoints: []string{s.base()}, Credentials: credentials})
	}
	return resultOf(s.clients[persona].Token(t.Context())).must(t)
}

// must sends a request as a persona, and returns the body of its successful response.
func (s *strictSandbox) must(persona, method, path, body string, header ...string) string {
	t := s.t
	t.Helper()
	header = append(header, "X-Request-ID", uuid.NewString(), "Content-Type", "application/fhir+json")
	if persona != "" {
		header = append(header, "Authorization", "Bearer "+s.signIn(persona))
	}
	status, resp := s.call(t, method, path, body, header...)
	if status/100 != 2 {
		t.Fatalf("%s %s as %s: %d %s", method, path, persona, status, resp)
	}
	return resp
}

// Every operation in the access policies succeeds with strict access, for a caller who is registered and signed in as
// the manual describes. An operation that has no example, or whose scope cannot be granted, fails this test.
func TestEveryOperationWorksWithStrictAccess(t *testing.T) {
	t.Parallel()
	s := startStrictSandbox(t)
	placeholders := strings.NewReplacer(
		"ORGANISATION", "A83008", "NHS-NUMBER", "9993997404", "PROXY", "9000000017", "PATIENT", "9993997404")
	for _, persona := range access.Personas() {
		s.signIn(placeholders.Replace(persona))
	}

	document := gjson.Parse(s.must("", "GET", "/openapi3.json", ""))
	for i, round := range describedRounds(t, document) {
		s.must("", "POST", "/sandbox/v1/seed", fmt.Sprintf(`{"reset":%t,"seed":{"mailboxes":"fixtures",
			"directory":"fixtures","systems":"fixtures","services":"fixtures","measures":"fixtures"}}`, i > 0))
		if i > 0 {
			s.must("", "POST", "/sandbox/v1/seed", `{"seed":{"patients":["9993997404"]}}`)
		}
		chosen := map[string]string{}
		for _, e := range round {
			e.signIn = s.signIn
			s.sendDescribed(t, document, e, chosen)
		}
	}
	s.openDocument(t, document)
	s.searchSlots()
	succeeded := map[string]bool{}
	for _, operation := range s.useLocator(t) {
		succeeded["locator/"+operation] = true
	}

	_, metrics := get(t, "http://"+s.process.admin+"/metrics")
	counter := regexp.MustCompile(
		`vertebra_api_requests_total\{operation="(\w+)",service="([\w-]+)",status="2\d\d"\} [1-9]`)
	for _, match := range counter.FindAllStringSubmatch(metrics, -1) {
		succeeded[match[2]+"/"+match[1]] = true
	}
	for service, policy := range api.Rules() {
		for _, rule := range policy {
			if name := service + "/" + rule.Operation; rule.NoTokenReason == "" && !succeeded[name] {
				t.Errorf("%s has not succeeded with strict access", name)
			}
		}
	}
}

// openDocument creates a pointer to a document of the sandbox's provider, and opens the document.
func (s *strictSandbox) openDocument(t *testing.T, document gjson.Result) {
	t.Helper()
	address := s.base() + "/sandbox/v1/provider/RR8/17/sample-care-plan.html"
	pointer := strings.ReplaceAll(document.Get("components.examples.create-pointer.value").String(), "A83008", "RR8")
	pointer = strings.Replace(pointer, gjson.Get(pointer, "content.0.attachment.url").Str, address, 1)
	hospital, _ := access.PersonaCaller("app:lab")
	hospital.Application = "hospital"
	credentials := s.register(hospital, scopePrefixes[hospital.Mode]+"record-locator")
	s.run("access", "permission", "hospital", "RR8", "--flag", "allow-all-pointer-types")
	s.clients["hospital"] = connectClient(t, client.Config{Endpoints: []string{s.base()}, Credentials: credentials})
	s.must("hospital", "POST", "/record-locator/producer/FHIR/R4/DocumentReference", pointer,
		"NHSD-End-User-Organisation-ODS", "RR8")
	s.must("user:clinician", "GET", "/ssp/document?custodian=RR8&url="+url.QueryEscape(address), "")
}

// searchSlots searches the slots of a service. OpenAPI has no example of this, because it repeats parameters.
func (s *strictSandbox) searchSlots() {
	const organisation = `{"resourceType":"Organization",` +
		`"identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"X26"}]}`
	const target = `{"system":"https://fhir.nhs.uk/Id/dos-service-id","value":"2000099991"}`
	s.must("app:bars:X26", "GET", "/booking-and-referral/FHIR/R4/Slot?status=free&start=ge2099-01-05T00:00:00Z"+
		"&start=le2099-01-06T00:00:00Z&_include=Slot:schedule&_include=Schedule:actor:HealthcareService", "",
		"NHSD-End-User-Organisation", base64.StdEncoding.EncodeToString([]byte(organisation)),
		"NHSD-Target-Identifier", base64.StdEncoding.EncodeToString([]byte(target)))
}

// useLocator runs the operations that exist only in gRPC as a healthcare worker, and returns their names. The metrics
// do not count all of them under those names.
func (s *strictSandbox) useLocator(t *testing.T) []string {
	t.Helper()
	plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
	conn := resultOf(grpc.NewClient("passthrough:///"+s.grpc, plaintext)).must(t)
	defer conn.Close()
	locator := vertebrav1.NewLocatorClient(conn)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+s.signIn("user:clinician"))
	const number = "9995000148"
	put := &vertebrav1.PutPerson{Json: []byte(pennycook(number))}
	resultOf(locator.Write(ctx, &vertebrav1.WriteRequest{
		Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: put},
	})).must(t)
	patch := &vertebrav1.PatchPerson{
		NhsNumber: number, Version: 1, RequestId: uuid.NewString(),
		Json: []byte(`{"patches":[{"op":"replace","path":"/gender","value":"unknown"}]}`),
	}
	resultOf(locator.Write(ctx, &vertebrav1.WriteRequest{
		Write: &vertebrav1.WriteRequest_PatchPerson{PatchPerson: patch},
	})).must(t)

	selection := &vertebrav1.Selection{NhsNumber: number, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}}
	resultOf(locator.Get(ctx, &vertebrav1.GetRequest{Selection: selection})).must(t)
	many := resultOf(locator.GetMany(ctx, &vertebrav1.GetManyRequest{
		Selections: []*vertebrav1.Selection{selection},
	})).must(t)
	if !strings.Contains(many.String(), "Pennycook") {
		t.Errorf("GetMany returned %v", many)
	}
	resultOf(locator.Leaders(ctx, &vertebrav1.LeadersRequest{})).must(t)

	// The load command uses Stream.
	p := newTestProgram("VERTEBRA_GRPC="+s.grpc, "VERTEBRA_TOKEN="+s.signIn("user:clinician"))
	p.Stdin = strings.NewReader(pennycook("9995000156") + "\n")
	if status := p.Run(t.Context(), []string{"load", "-"}); status != 0 {
		t.Errorf("load: %s", p.err.String())
	}
	p.Stdin = strings.NewReader(pennycook("9995000156") + "\n")
	if status := p.Run(t.Context(), []string{"load", "-", "--dry-run"}); status != 0 ||
		!strings.Contains(p.out.String(), "; 0 new, 0 changed, 1 unchanged") {
		t.Errorf("preview: %s%s", p.out.String(), p.err.String())
	}
	return []string{"Write", "PutPerson", "PreviewPerson", "PatchPerson", "Get", "GetMany", "Leaders", "Stream"}
}

// pennycook returns a Patient that differs from the others of its kind only in the NHS number.
func pennycook(number string) string {
	return `{"resourceType":"Patient","id":"` + number + `","meta":{"versionId":"1"},"gender":"female",` +
		`"birthDate":"1971-04-09","name":[{"id":"n","use":"usual","family":"Pennycook","given":["Ada"]}],` +
		`"address":[{"id":"a","use":"home","line":["1 Mill Lane"],"postalCode":"LS1 6AE"}],` +
		`"generalPractitioner":[{"id":"g","type":"Organization",` +
		`"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Y12345"}}]}`
}

// Each task of the back office's pages works with the scopes that the manual names for them.
func TestBackOfficePagesWithStrictAccess(t *testing.T) {
	t.Parallel()
	s := startStrictSandbox(t)
	const start, kept, merged = "/records/office/", "9995000148", "9995000156"
	s.must("", "POST", "/sandbox/v1/seed",
		fmt.Sprintf(`{"seed":{"patients":[{"resource":%s},{"resource":%s}]}}`, pennycook(kept), pennycook(merged)))
	s.apis = []string{"personal-demographics-service", "data-quality"}
	signIn := func(persona string) *visitor {
		return newVisitor(t, s.base()).open("/records/sign-in", "token", s.signIn(persona))
	}

	signIn("user:clinician").open(start, "task", "compare", "number", kept, "other", merged).follow("Keep").
		sees(200, "would be rejected", "!Merge the records")

	v := signIn("user:backoffice")
	v.open(start, "task", "practice", "practice", "Y12345").sees(200, "PENNYCOOK")
	v.open(start, "task", "compare", "number", kept).follow("Compare").follow("Keep")
	page := v.url.Path
	v.open(page, v.decision("case 1")...).sees(200, "999 500 0156 was merged into 999 500 0148")
	v.open(page).follow("Undo")
	v.open("", v.decision("case 2")...).sees(200, "The merge was undone")
	v.open(start, "task", "compare", "number", kept, "other", merged)
	v.open("", v.decision("twins")...).sees(200, "Recorded as two people")

	_, document := s.call(t, "GET", "/openapi3.json", "")
	summary := gjson.Get(document, "components.examples.upload-summary.value").String()
	s.apis = []string{"summary-care-record"}
	s.must("app", "POST", "/summary-care-record/FHIR/R4/Bundle", strings.ReplaceAll(summary, "9993997404", kept))
	s.must("user:backoffice", "POST", "/identity/FHIR/R4/Patient/$new-identity", `{
		"resourceType":"Parameters","parameter":[
		{"name":"patient","valueReference":{"reference":"Patient/`+kept+`"}},
		{"name":"cause","valueCode":"adoption"},{"name":"reason","valueString":"case 3"},{"name":"patient-details",
		"resource":{"resourceType":"Patient","name":[{"use":"usual","family":"Thorne","given":["Ada"]}]}}]}`)
	found := s.must("user:backoffice", "GET",
		"/personal-demographics/FHIR/R4/Patient?family=Thorne&given=Ada&birthdate=eq1971-04-09&gender=female", "")
	v.open(start, "task", "review", "number", gjson.Get(found, "entry.0.resource.id").Str, "reason", "case 3").
		sees(200, "withheld from the new identity")
	items := v.all(`name="item" value="([^"]*)"`)
	if len(items) == 0 {
		t.Fatalf("nothing to review in %s", v.text)
	}
	v.open("", "item", items[0], "reason", "case 3", "text", "Reviewed", "decision", "edit").
		sees(200, "Your decision was recorded")
}
