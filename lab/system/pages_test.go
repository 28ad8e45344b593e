package system

import (
	"encoding/base64"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
)

// fillForPages gives a sandbox the record view's example, and the people of testdata/pages.txt.
func fillForPages(t *testing.T, node *process) *transcriptPlayer {
	t.Helper()
	steps, err := os.ReadFile(filepath.Join("testdata", "pages.txt"))
	if err != nil {
		t.Fatal(err)
	}
	player := &transcriptPlayer{base: node.base(), admin: "http://" + node.admin, seed: []byte(`{"seed":{}}`)}
	player.play(t, string(steps))
	for range 2 { // creating the example is idempotent
		newVisitor(t, node.base()).open("/records/example", "", "").sees(200, "Allergies: Penicillin (Anaphylaxis, Date: 2009); Latex (Rash, Date: 2014)", "2 records")
	}
	return player
}

// visitor is a browser without JavaScript. It fails the test if a page lacks its security headers or has patient data
// in its URL or title.
type visitor struct {
	*testing.T
	client *http.Client
	// The current page. text is its visible text, with white space collapsed.
	url        *url.URL
	status     int
	html, text string
}

func newVisitor(t *testing.T, at string) *visitor {
	jar, _ := cookiejar.New(nil)
	v := &visitor{T: t, client: &http.Client{Jar: jar, Timeout: time.Minute}, url: &url.URL{}}
	return v.open(at)
}

var (
	inlineTag   = regexp.MustCompile(`</?(span|bdi|b|mark|a|code)\b[^>]*>`)
	anyTag      = regexp.MustCompile(`<[^>]*>`)
	personInURL = regexp.MustCompile(`(?i)999\d{7}|okafor|margaret|lindqvist`)
)

// open follows a link or, given name-value pairs, submits a form to it.
func (v *visitor) open(link string, form ...string) *visitor {
	v.Helper()
	target, err := v.url.Parse(link)
	if err != nil {
		v.Fatal(err)
	}
	values := url.Values{}
	for i := 0; i < len(form); i += 2 {
		values.Set(form[i], form[i+1])
	}
	var resp *http.Response
	if len(form) > 0 {
		resp, err = v.client.PostForm(target.String(), values)
	} else {
		resp, err = v.client.Get(target.String())
	}
	if err != nil {
		v.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		v.Fatal(err)
	}
	v.url, v.status, v.html = resp.Request.URL, resp.StatusCode, string(body)
	v.text = strings.Join(strings.Fields(html.UnescapeString(anyTag.ReplaceAllString(inlineTag.ReplaceAllString(v.html, ""), " "))), " ")
	if !strings.HasPrefix(resp.Header.Get("Content-Security-Policy"), "default-src 'none'") || resp.Header.Get("Cache-Control") != "no-store" || len(body) > 250_000 {
		v.Errorf("%s: %d bytes with the headers %v", v.url.Path, len(body), resp.Header)
	}
	for _, named := range append(v.all(`(?:href|action)="([^"]*)"`), append(v.all(`<title>([^<]*)`), v.url.String())...) {
		if personInURL.MatchString(named) {
			v.Errorf("%s names a person in %q", v.url.Path, named)
		}
	}
	return v
}

// all returns the first group of each match in the page's source.
func (v *visitor) all(pattern string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(v.html, -1) {
		found = append(found, html.UnescapeString(match[1]))
	}
	return found
}

// sees checks the status and that the page contains each text. A leading ! requires the text to be absent.
func (v *visitor) sees(status int, texts ...string) *visitor {
	v.Helper()
	for _, text := range texts {
		if absent, not := strings.CutPrefix(text, "!"); strings.Contains(v.text, absent) == not || v.status != status {
			v.Fatalf("want %d and %q, got %d: %s", status, text, v.status, v.text)
		}
	}
	return v
}

// runCommands runs the curl commands of the page in a shell. Each has to succeed.
func (v *visitor) runCommands(least int) {
	v.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		v.Log("there is no curl: the page's commands are not run")
		return
	}
	commands := v.all(`<code class="run">(curl .*?)</code>`)
	for _, command := range commands {
		command = strings.NewReplacer(`<span class="nowrap">`, "", "</span>", "").Replace(command)
		if out, err := exec.Command("sh", "-c", command+" --noproxy '*' -sS --fail").CombinedOutput(); err != nil {
			v.Errorf("%s: %v: %s", command, err, out)
		}
	}
	if len(commands) < least {
		v.Errorf("%d commands, want %d", len(commands), least)
	}
}

func TestPagesShowAccesses(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "20")
	player := fillForPages(t, node)
	newVisitor(t, node.base()).open("/records/", "q", "9995000008").open("", "ground", "emergency")
	auditor := player.token(t, "app:auditor")
	v := newVisitor(t, "http://"+node.admin+"/console/audit")
	// The two accesses may be shipped in different rounds, and have a row each if a minute ends between them.
	const emergency = " 999 500 0008 record view: emergency, the person could not be asked"
	awaitLong(t, "the audit log has both emergency accesses", func() bool {
		v.open("", "number", "999-500-0008", "reason", "complaint 17", "credential", auditor)
		has := func(calls string) bool { return strings.Contains(v.text, calls+emergency) }
		return has("ReadEverything, summaries/GetSummary 2") || has("ReadEverything 1") && has("GetSummary 1")
	})
	v.sees(200, "555254239107 sandbox, A83008")
	v.open("", "number", "9995000008", "reason", "x", "credential", player.token(t, "user:clinician")).sees(403, "Not shown to you", "!GetSummary")
	v.open("", "number", "9995000009", "reason", "x", "credential", auditor).sees(400, "not an NHS number")
	newVisitor(t, node.base()).open("/records/sign-in", "persona", "9995000008").sees(200, "You are a patient", "influenza", "GP summary", "!555254239107")
}

func TestExampleRecordFillsEveryPanel(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0") // the example needs no fixtures
	v := newVisitor(t, node.base()).open("/records/example", "", "").sees(200,
		"Dose One tablet twice a day for 10 days; do not take with other paracetamol products Quantity 20 tablet",
		"Total knee replacement", "INR 2.6", "swollen left wrist", "Practice was none now Y12345",
		"CARDIOLOGY, routine, booking reference", "E-referral Current status: not booked")
	if empty := v.all(`class="(?:none|broken)">(.*)`); len(empty) > 0 {
		t.Errorf("empty or failed panels: %q", empty)
	}
	v.open("/records/sign-in", "persona", "9995000008").sees(200, "Application to Y12345 completed")
}

func TestPagesOfASandbox(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "20")
	player := fillForPages(t, node)
	find := func(t *testing.T, line string) *visitor {
		return newVisitor(t, node.base()).open("/records/", "q", line)
	}

	t.Run("what the start page offers works", func(t *testing.T) {
		v := newVisitor(t, node.base()).sees(200, "This node is ready")
		v.runCommands(3)
		for _, line := range v.all(`name="q" value="([^"]+)"`) {
			find(t, line).sees(200, "Born", "!No person")
		}
		for _, link := range append(v.all(`href="(/[^"]*|http[^"]*)"`), newVisitor(t, "http://"+node.admin).all(`href="(/console[^"]*)"`)...) {
			if strings.HasPrefix(link, "/console") {
				link = "http://" + node.admin + link
			} else if strings.HasPrefix(link, "/") {
				link = node.base() + link
			}
			if status, _ := get(t, link); status != http.StatusOK {
				t.Errorf("%s: %d", link, status)
			}
		}
	})

	t.Run("searches", func(t *testing.T) {
		for line, want := range map[string][]string{
			"margaret okafor 14 3 62":        {"1 person matches", "999 500 0008", "close", "OKAFORE", "died 02-Nov-2024"},
			"OKAFOR Margaret 14-Mar-1962":    {"1 person matches", "family name Okafor"},
			"okafor":                         {"2 people match"},
			"m okafor 1962":                  {"2 people match"},
			"oka* zz99 4rb":                  {"1 person matches", "999 500 0024"},
			"okafor +44 7700 900461":         {"1 person matches", "999 500 0008"},
			"joost van der berg":             {"1 person matches", "Born 1958", "No address on record"},
			"o’brien-featherstonehaugh 1931": {"1 person matches", "<script>alert(1)</script>"},
			"lindqvist":                      {"1 person matches", "Address not shown", "!Secret"},
			"lindqvist ls1 6ae":              {"No person matches", "!999 500 0032"},
			"999 500 0009":                   {"No search was made", "check digit"},
			"99950 00008":                    {"OKAFOR, Margaret", "Ask first"},
			"m okafor 14 3 62 9995000008":    {"OKAFOR, Margaret", "Ask first"},
			"john okafor 9995000008":         {"has another name or birth date", "OKAFOR, Margaret", "!Ask first"},
			"9995000008 15 3 62":             {"has another name or birth date"},
			"zz99 4qt":                       {"Add a family name"},
		} {
			find(t, line).sees(200, want...)
		}
		find(t, "9995000067").sees(404, "No person has this NHS number")
		find(t, strings.Repeat("a ", 200)).sees(400, "more than 200 characters")
	})

	t.Run("the examples work side by side", func(t *testing.T) {
		v := newVisitor(t, node.base())
		first := v.open("/records/example", "", "").url.Path
		office := v.open("/records/office/example", "", "").url.Path
		v.open("/records/example", "patient", "9995001101").sees(200, "HARTLEY")
		v.open(first).sees(200, "OKAFOR", "Penicillin").open(office).sees(200, "PENNYCOOK")
	})

	t.Run("a document", func(t *testing.T) {
		v := find(t, "9995000008").sees(200, "Practice LARKSPUR SURGERY (Y12345)", "Held by ASHMERE HOSPITALS NHS TRUST (RR8)")
		link := v.all(`href="(/records/document/[^"]*)"`)[0]
		v.open(link).sees(200, "OKAFOR, Margaret", "Back to the record", "!incomplete")
		if !strings.Contains(v.all(`srcdoc="([^"]*)"`)[0], "Signs that I am becoming unwell") {
			t.Errorf("the frame lacks the care plan: %s", v.html)
		}
		find(t, "9995000008").open(link).sees(404, "This link is no longer valid")
	})

	t.Run("a record", func(t *testing.T) {
		v := find(t, "999 500 0008").sees(200, "OKAFOR, Margaret Adaeze (Mrs)", "Needs an interpreter: Igbo", "Ask first", "!Penicillin",
			"Now: Ready for a pharmacy", "7B41D0-A83008-0C9E3B", "Mental health crisis plan", "Seasonal influenza vaccination 04-Nov-2025 FX127")
		v.open("", "ground", "agreed").sees(200, "Allergies: Penicillin (Anaphylaxis, Date: 2009); Latex (Rash, Date: 2014)", "Warfarin 3 mg tablets", "High blood pressure, 2018")
		v.runCommands(8)
		find(t, "9995000008").open("", "content", "penicillin").sees(200, "Nothing that was searched", "Not searched: summary", "!Penicillin").
			open("", "ground", "agreed").sees(200, "Search Summary,", "!Not searched: summary").
			open("", "content", " INFLUENZA ").sees(200, "Vaccinations, 04-Nov-2025", "Allergies: Penicillin").
			open("", "content", "?").sees(200, "No search was made").open("", "content", strings.Repeat("x", 201)).sees(400, "too long")
		find(t, "okafor").open(v.url.Path).sees(404, "no longer valid", "!OKAFOR")
		record, cookies := v.url.Path, v.client.Jar.Cookies(v.url)
		v.open("/records/sign-out", "", "").open("/records/").sees(200, "!You are")
		cookies[0].Path = "/"
		v.client.Jar.SetCookies(v.url, cookies)
		v.open(record).sees(404, "no longer valid", "!OKAFOR")

		find(t, "9995000016").sees(200, "Allergies: not known, there is no summary", "Prescriptions None recorded")
		if v = find(t, "9995000040"); strings.Contains(v.html, "<script>alert") || strings.Contains(v.html, "<img") {
			t.Error("stored text is markup")
		}
		if v = find(t, "9995000032").sees(200, "This record is restricted", "hidden whether or not it has entries"); hiddenDetail(v.html) != "" {
			t.Errorf("a restricted record tells %s", hiddenDetail(v.html))
		}
	})

	t.Run("changes, events and subscribers", func(t *testing.T) {
		find(t, "9995000016").sees(200, "The oldest version that is kept", "!pds-record-change", "No subscription names this person")
		player.runSteps(t, `> POST //nems/STU3/Subscription
> Authorization: as nems:A83008
> fromASID: 200000000115
> toASID: 999999999999
> InteractionID: urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost
> Content-Type: application/fhir+json
| {"resourceType":"Subscription","status":"requested","reason":"Direct care","channel":{"type":"message","endpoint":"A83008OT001"},
| "contact":[{"system":"url","value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],
| "criteria":"/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|9995000016&MessageHeader.event=vaccinations-1"}
< 201
> PATCH /Patient/9995000016
> If-Match: W/"1"
> Content-Type: application/json-patch+json
| {"patches":[{"op":"replace","path":"/gender","value":"unknown"}]}
< 200`)
		find(t, "9995000016").sees(200, "Gender was", "now unknown", "pds-record-change", "A83008 Notified at A83008OT001", "vaccinations-1")
		find(t, "9995000008").sees(200, "RR8 Notified at RR8EXAMPLE", "!A83008OT001")
		find(t, "9995000032").sees(200, "They are for operators", "!The oldest version")
	})

	t.Run("referrals and data quality", func(t *testing.T) {
		find(t, "9995000059").sees(200, "No open referrals or bookings", "To check with the person: No home address; No full birth date;")
		message, err := os.ReadFile("../../api/services/referrals/testdata/referral.json")
		if err != nil {
			t.Fatal(err)
		}
		encode := base64.StdEncoding.EncodeToString
		player.runSteps(t, `> POST //booking-and-referral/FHIR/R4/$process-message
> Authorization: as app:bars:X27
> Content-Type: application/fhir+json
> X-Correlation-ID: 11c46f5f-cdef-4865-94b2-0ee0edcc26da
> NHSD-End-User-Organisation: `+encode([]byte(`{"identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"X27"}]}`))+`
> NHSD-Target-Identifier: `+encode([]byte(`{"system":"https://fhir.nhs.uk/Id/dos-service-id","value":"2000099991"}`))+`
| `+strings.NewReplacer("\n", "", "9990000018", "9995000059").Replace(string(message))+`
< 200`)
		find(t, "9995000059").sees(200, "Referral active 20-Nov-2026").runCommands(8)
		newVisitor(t, node.base()).open("/records/sign-in", "persona", "9995000059").sees(200, "Referral active 20-Nov-2026", "To check: No home address")
	})

	t.Run("versions", func(t *testing.T) {
		player.runSteps(t, `> POST //sandbox/v1/seed
| {"seed":{"patients":[{"resource":{"resourceType":"Patient","id":"9995000059","name":[{"use":"usual","family":"Berg","given":["Joost"]}],"gender":"male","birthDate":"1958"}},
| {"resource":{"resourceType":"Patient","id":"9995000032","name":[{"use":"usual","family":"Lindqvist"}],"gender":"female","birthDate":"1991-11-02"}}]}}
< 200`)
		v := newVisitor(t, "http://"+node.admin+"/console/versions")
		v.open("", "number", "999 500 0059").sees(200, "2 versions", "Name was van der Berg, Joost now Berg, Joost", "!Gender")
		v.open("", "number", "9995000032").sees(200, "Address changed", "!Secret", "!01632")
		v.open("", "number", "9995000067").sees(404, "No person has this NHS number")
	})

	t.Run("a change needs its dry run and a confirmation", func(t *testing.T) {
		v := newVisitor(t, "http://"+node.admin+"/console/").sees(200, "Healthy", "1 node in 1 data centre, 3 shards")
		v.open("change?verb=split&shard=0").sees(409, "control group, which is not split")
		v.open("change?verb=drain&node=n9").sees(409, "This would be rejected", "!To confirm")
		v.open("change?verb=drain&node=n1").sees(200, "no node can take its place", "vertebra cluster drain n1 --wait --admin "+node.admin)
		seen := v.all(`name="seen" value="([^"]+)"`)[0]
		v.open("", "seen", seen, "sure", "yes").sees(400, "Nothing was changed")
		v.open("", "seen", "another", "sure", "n1").sees(409, "Nothing was changed")
		if _, status := get(t, "http://"+node.admin+"/cluster/v1/status"); gjson.Get(status, "nodes.0.state").Str != "active" {
			t.Fatalf("changed without a confirmation: %s", status)
		}
		v.open("", "seen", seen, "sure", " N1 ").sees(200, "has accepted your change", "n1 (dc1) drains")
		v.open("nodes/n1").sees(200, "n1 in dc1 is draining", "Do not stop it now")
		confirm := func(subject string) { v.open("", "seen", v.all(`name="seen" value="([^"]+)"`)[0], "sure", subject) }
		v.open("../change?verb=remove&dc=dc1").sees(409, "still holds replicas")
		v.open("change?verb=add&dc=dc1&role=read-only").sees(409, "as read-only", "still holds replicas")
		v.open("change?verb=add&dc=dc1").sees(200, "vertebra cluster add --dc dc1 --wait")
		confirm("dc1")
		v.sees(200, "has accepted your change", "!n1 (dc1) drains")
		v.open("change?verb=drain&dc=dc1").sees(409, "active node outside dc1")
		v.open("change?verb=maintenance&window=4h").sees(200, "vertebra cluster maintenance 4h")
		confirm("maintenance")
		v.sees(200, "maintenance window is open").open("change").sees(200, "Open until", "Drain a data centre")
		v.open("change?verb=maintenance&window=0s").sees(200, "vertebra cluster maintenance off")
		confirm("maintenance")
		v.sees(200, "!maintenance window is open")
		// Dead letters are checked first, because the list can be briefly unavailable during a merge.
		v.open("dead-letters").sees(200, "0 dead letters").open("", "id", "1").sees(200, "had already been resent or discarded")
		v.open("change?verb=merge&shard=1&with=1").sees(409, "a merge takes two shards")
		v.open("change?verb=split&shard=1").sees(200, "the new shard 3", "vertebra cluster split 1 --wait")
		split := append(v.decision(""), "sure", "1")
		for range 2 { // a repeat has the first result
			v.open("change?verb=split&shard=1", split...).sees(200, "has accepted your change", ": Split shard 1.")
		}
		accepted := v.url.String()
		v.open("change?verb=split&shard=1", split[2:]...).sees(409) // another attempt with the same dry run
		for splitting := true; splitting; {
			_, status := get(t, "http://"+node.admin+"/cluster/v1/status")
			splitting = gjson.Get(status, "splits").Exists()
		}
		v.open(accepted).sees(200, "It is complete", "4 shards")
		v.open("change?verb=merge&shard=3&with=2").sees(200, "the longer log", "vertebra cluster merge 3 2 --wait")
		merge := []string{"seen", v.all(`name="seen" value="([^"]+)"`)[0], "sure", "3"}
		v.open("", merge...).sees(200, "has accepted your change")
		v.open("change?verb=merge&shard=3&with=2", merge...).sees(409)
	})
}

func TestRecordViewWithStrictAccess(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "3", "--access", "strict")
	issuer, _ := startStrictProxy(t)
	issuer.serve(t, node)
	tokenOf := func(persona string) string {
		caller, _ := access.PersonaCaller(persona)
		token, err := issuer.token(caller)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	const number = "9990000026"
	v := newVisitor(t, node.base()).sees(200, "with a token only", "!999", "!Jones")
	v.open("/records/", "q", number).sees(200, "Sign in Access token", "!JONES", "!clinician")
	v.open("", "persona", "clinician").sees(400, "not an access token")
	v.open("/records/example", "", "").sees(405, "!OKAFOR").open("/records/sign-in")
	v.open("", "token", "abc123").sees(401, "invalid or has expired")
	v.open("", "token", tokenOf("app")).sees(403, "an application token")

	token := tokenOf("user:clinician")
	v.open("", "token", ` {"access_token": "`+token+`", "token_type": "Bearer"}`).sees(200, "You are user 555254239107 at A83008")
	v.open("/records/", "q", number).sees(200, "JONES", "Bearer $TOKEN", "!"+token, "Prescriptions None recorded", "Records elsewhere Not shown to you",
		"Earlier versions are for operators", "Events and subscribers Not shown to you")
	record := v.url.Path

	patient := newVisitor(t, node.base()).open("/records/sign-in", "token", tokenOf("patient-access:"+number)).sees(200, "JONES", "Access history", "!Only the person and auditors")
	patient.open("/records/", "q", "9996799492").sees(403, "not shown to you", "!BENNETT")

	if err := issuer.post(node.base()+"/sandbox/v1/clock", "application/json", []byte(`{"advance":"PT11M"}`), new(any)); err != nil {
		t.Fatal(err)
	}
	v.open(record).sees(200, "Your token has expired", "!JONES", "!You are")
}

func TestGatewayNodeHasNoRecordView(t *testing.T) {
	t.Parallel()
	node := startServe(t, builtBinary(t), t.TempDir())
	v := newVisitor(t, node.base()).sees(200, "This node is ready", "has no record view", "!"+node.admin)
	v.open("/records/").sees(404, "no such page")
	v.open("/records/sign-in").sees(404, "no such page")
}
