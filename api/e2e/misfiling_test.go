package e2e

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/edge"
	"vertebra/api/services/mailboxes"
	synthetic "vertebra/bench/people"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// productionPersonas accepts the sandbox's personas on a server that is not a sandbox.
type productionPersonas struct{ access.Sandbox }

// productionRig serves one cluster both as production and as the sandbox do.
type productionRig struct {
	*rig
	t                   *testing.T
	productionEdge      *api.Edge
	production, sandbox http.Handler
}

func newProductionRig(t *testing.T) *productionRig {
	r := &productionRig{rig: newRig(t, edge.Limits{}), t: t}
	var drawn atomic.Int64
	open := func(who access.Authenticator) *api.Edge {
		numbers := func() (fhir.Number, error) { return fhir.Number(nth(1000 + int(drawn.Add(1)))), nil }
		return newEdge(t, api.Config{Cluster: r.cluster, Access: who, Random: rand.Reader, Numbers: numbers})
	}
	personas := access.Sandbox{Tokens: r.tokens}
	r.productionEdge = open(productionPersonas{personas})
	r.production, r.sandbox = handlerOf(t, r.productionEdge), handlerOf(t, open(personas))
	return r
}

func (r *productionRig) post(to http.Handler, persona, path, body string) *httptest.ResponseRecorder {
	r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
	return sendTo(to, "POST", path, strings.NewReader(body), "Authorization", "Bearer "+persona,
		"X-Request-ID", uuid.NewString(), "X-Correlation-ID", uuid.NewString(), "Content-Type", "application/fhir+json")
}

// resultFor returns a laboratory result whose Patient has the details that are not empty.
func resultFor(d details) string {
	edits := []string{"entry.-1", `{"resource":{"resourceType":"Patient"}}`}
	for _, field := range [][2]string{
		{"name.0.family", d.family}, {"name.0.given.0", d.given}, {"gender", d.gender}, {"birthDate", d.birth},
	} {
		if field[1] != "" {
			edits = append(edits, "entry.5.resource."+field[0], strconv.Quote(field[1]))
		}
	}
	return labDocument(d.number, uuid.NewString(), edits...)
}

// orderFor returns a prescription order whose Patient has the given details.
func orderFor(t *testing.T, d details, id string) string {
	body := strings.NewReplacer("E725A8-A83008-E4287S", id, prescribed, d.number).
		Replace(prescriptionMessage(t, "order.json"))
	at := fmt.Sprintf("entry.%d.resource.", slices.IndexFunc(gjson.Get(body, "entry").Array(), func(e gjson.Result) bool {
		return e.Get("resource.resourceType").Str == "Patient"
	}))
	return withJSON(body, at+"name.0.family", strconv.Quote(d.family), at+"name.0.given", `["`+d.given+`"]`,
		at+"birthDate", strconv.Quote(d.birth))
}

// doseFor returns a vaccination whose Patient has the given details.
func doseFor(t *testing.T, d details) string {
	return dose(t, d.number, uuid.NewString(), "contained.0.name.0.family", strconv.Quote(d.family),
		"contained.0.name.0.given", `["`+d.given+`"]`, "contained.0.birthDate", strconv.Quote(d.birth))
}

func TestARecordWithAnotherPersonsNumberIsRejected(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	merged, secret := winifred.but(func(d *details) { d.number = nth(7) }), harold
	r.put(t, winifred.line("U", "", `"history":{"name":[{"family":"Hall","given":["Freda"]}]}`))
	r.put(t, mergedInto(merged, winifred.number))
	r.put(t, secret.line("V", "", ""))
	serial := 0
	order := func(d details) string {
		serial++
		return orderFor(t, d, prescriptionID(serial))
	}
	vaccination := func(d details) string { return doseFor(t, d) }
	for _, kind := range []struct {
		persona, path string
		body          func(details) string
	}{
		{"app:lab", labPath, resultFor},
		{"user:prescriber", eps + "/$prepare", order},
		{"user:prescriber", eps + "/$process-message", order},
		{"app:imms", imms, vaccination},
	} {
		for _, c := range []struct {
			number, given, birth string
			rejected             bool
		}{
			{winifred.number, "Thomas", "2016-09-30", true},
			{merged.number, "Thomas", "2016-04-09", true},
			{winifred.number, "Dolly", winifred.birth, false},
			{winifred.number, "Winnifred", "1983-09-04", false},
			{winifred.number, "May", "1983-09-04", false},
			{winifred.number, "W", "1983-09-04", false},
			{winifred.number, "Freda", "1983-09-04", false},
			{winifred.number, "Unknown", "1940-01-01", false},
			{secret.number, "Thomas", "2016-09-30", false},
			{nth(99), "Thomas", "2016-09-30", false},
		} {
			d := details{number: c.number, family: winifred.family, given: c.given, birth: c.birth}
			resp := r.post(r.production, kind.persona, kind.path, kind.body(d))
			explained := resp.Code == 400 && strings.Contains(resp.Header().Get(edge.HeaderErrorDetail), "NHS number")
			if explained != c.rejected || !c.rejected && resp.Code >= 300 {
				t.Errorf("%s for %+v: %d %.300s", kind.path, c, resp.Code, resp.Body)
			}
			resp = r.post(r.sandbox, kind.persona, kind.path, kind.body(d))
			if warned := strings.Contains(resp.Header().Get(validate.WarningHeader), "other-person"); warned != c.rejected || resp.Code >= 300 {
				t.Errorf("%s for %+v in the sandbox: %d, warned %t", kind.path, c, resp.Code, warned)
			}
		}
	}
	withdrawal := withJSON(resultFor(details{number: winifred.number, given: "Thomas", birth: "2016-09-30"}),
		labReportAt+"status", `"entered-in-error"`)
	if resp := r.post(r.production, "app:lab", labPath, withdrawal); resp.Code != 200 {
		t.Errorf("the withdrawal of a misfiled result: %d %.300s", resp.Code, resp.Body)
	}
}

func TestAnotherPersonsResultStaysOutOfAVeryRestrictedRecord(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	r.put(t, winifred.line("V", "", ""))
	const requester = "requester"
	get := func(persona, path string) *httptest.ResponseRecorder {
		caller, _ := access.PersonaCaller(persona)
		if persona == requester {
			caller, _ = access.PersonaCaller("app")
			caller.Organisation = "A83008"
		}
		r.tokens[access.TokenID(persona)] = caller
		return sendTo(r.production, "GET", path, nil,
			"Authorization", "Bearer "+persona, "X-Request-ID", uuid.NewString())
	}
	// send returns what the laboratory and the requester can observe of a result, and a clinician's status for it.
	send := func(d details, identifier, conclusion string) (observed string, clinicians int) {
		body := withJSON(resultFor(d), "identifier.value", strconv.Quote(identifier),
			labReportAt+"conclusion", strconv.Quote(conclusion))
		resp := r.post(r.production, "app:lab", labPath, body)
		path := resultPath + gjson.Get(resp.Body.String(), "id").Str
		observed = fmt.Sprint(resp.Code, resp.Header().Get("ETag"), resp.Header().Get(validate.WarningHeader),
			get(requester, path).Code)
		return observed, get("user:clinician", path).Code
	}
	expectConclusions := func(persona, want string) {
		t.Helper()
		found := get(persona, reportsPath+"?patient:identifier=https://fhir.nhs.uk/Id/nhs-number%7C"+winifred.number)
		var got []string
		for _, conclusion := range gjson.Get(found.Body.String(), "entry.#.resource.conclusion").Array() {
			got = append(got, conclusion.Str)
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("%s finds %q, want %s: %.300s", persona, got, want, found.Body)
		}
	}
	boy := winifred.with("given", "Thomas", "birth", "2016-09-30")
	right, hers := send(winifred, "1", "hers")
	wrong, his := send(boy, "2", "his")
	if right != wrong || hers != 200 || his != 404 {
		t.Errorf("her own result gives %s and %d, and another's %s and %d", right, hers, wrong, his)
	}
	send(boy, "1", "replacement")
	expectConclusions("user:clinician", "hers")
	expectConclusions(requester, "his replacement")
	send(winifred, "1", "corrected")
	expectConclusions("user:clinician", "corrected")

	for i := range 8 {
		send(boy, fmt.Sprint("guess-", i), "guess")
	}
	if _, status := send(winifred, "3", "guessed"); status != 404 {
		t.Errorf("after ten wrong guesses, a clinician sees the right one: %d", status)
	}
}

func TestABirthWithAnotherPersonsNumberIsRejected(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	tara := details{nth(20), "Sugden", "Tara", "female", "1996-07-17", "LS1 6AE"}
	secret := tara.with("number", nth(21), "given", "Una", "birth", "1993-02-27")
	r.put(t, tara.plain(), harold.plain(), secret.line("V", "", ""))
	for i, c := range []struct {
		mother   details
		relation string
		rejected bool
	}{
		{tara, tara.number, false},
		{tara.with("given", "Tilly", "family", "Verity"), tara.number, false},
		{tara.with("number", nth(99)), nth(99), false},
		{tara.with("number", secret.number), secret.number, false},
		{tara.with("number", harold.number), harold.number, true},
		{tara, harold.number, true},
	} {
		identifiers := func(n string) string {
			return `[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"` + n + `"}]`
		}
		body := func(day string) string {
			family := []string{"Ash", "Birch", "Cedar", "Elm", "Fir", "Oak"}[i]
			return withJSON(birthNotification(c.mother.number, family, day),
				"entry.6.resource.identifier", identifiers(c.relation),
				"entry.7.resource.birthDate", strconv.Quote(c.mother.birth),
				"entry.7.resource.name", fmt.Sprintf(`[{"family":%q,"given":[%q]}]`, c.mother.family, c.mother.given))
		}
		resp := r.post(r.production, "user:clinician", birthPath+ignoreAlikes, body("2024-02-03"))
		if resp.Code != map[bool]int{true: 400, false: 201}[c.rejected] {
			t.Errorf("%+v: %d %.300s", c, resp.Code, resp.Body)
		}
		resp = r.post(r.sandbox, "user:clinician", birthPath, body("2024-02-04"))
		warned := strings.Contains(resp.Header().Get(validate.WarningHeader), "other-person")
		if warned != c.rejected || resp.Code != 201 {
			t.Errorf("%+v in the sandbox: %d, warned %t", c, resp.Code, warned)
		}
	}
}

// No result with a nickname, a married name, one wrong detail or missing details is rejected, and nearly all with
// a relative's details are.
func TestGeneratedResultsAreRejectedOnlyForAnotherPerson(t *testing.T) {
	t.Parallel()
	r, generator, rng := newProductionRig(t), synthetic.New(5), mathrand.New(mathrand.NewPCG(5, 0))
	count := testenv.Size(500, 10_000)
	var patients []details
	for i := 0; len(patients) < count/5; i++ {
		if p := generator.Person(i); p.Live && len(p.Given) > 0 {
			r.put(t, string(p.AppendLine(nil)))
			patients = append(patients, details{string(p.Number), p.Family, p.Given[0], p.Gender, p.BirthDate, ""})
		}
	}
	flaws := []func(d, other *details){
		func(d, _ *details) { d.given = []string{"Dolly", "Bud", "Sonny", "Bea"}[rng.IntN(4)] },
		func(d, other *details) { d.family = other.family },
		func(d, other *details) { d.given, d.family = "Dolly", other.family },
		func(d, other *details) { d.birth = other.birth },
		func(d, other *details) { d.birth, d.family = other.birth, other.family },
		func(d, other *details) { d.given = other.given },
		func(d, _ *details) { d.gender = map[bool]string{true: "female", false: "male"}[d.gender == "male"] },
		func(d, _ *details) { d.birth = "" },
		func(d, other *details) { d.birth, d.family = "", other.family },
		func(d, _ *details) { d.given = "" },
		func(d, _ *details) { d.given, d.birth = "", "" },
		func(d, _ *details) { *d = details{number: d.number} },
	}
	rejected := 0
	for i := range count {
		at := i % len(patients)
		d, other := patients[at], patients[(at+1+rng.IntN(len(patients)-1))%len(patients)]
		flaws[rng.IntN(len(flaws))](&d, &other)
		if resp := r.post(r.production, "app:lab", labPath, resultFor(d)); resp.Code != 200 {
			t.Fatalf("%+v for %+v: %d %.300s", d, patients[at], resp.Code, resp.Body)
		}
		other.number, other.family = d.number, patients[at].family // as a relative's
		if r.post(r.production, "app:lab", labPath, resultFor(other)).Code == 400 {
			rejected++
		}
	}
	t.Logf("of %d results with a relative's details, %d are rejected", count, rejected)
	if rejected < count*95/100 {
		t.Errorf("only %d of %d results with a relative's details are rejected", rejected, count)
	}
}

func TestAnOrderWhoseValidityHasEndedIsRejected(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	order := func(serial int) string {
		return strings.NewReplacer("E725A8-A83008-E4287S", prescriptionID(serial),
			`"validityPeriod": {`, `"validityPeriod": {"end": "2027-09-01",`).Replace(prescriptionMessage(t, "order.json"))
	}
	accepted := order(1)
	if resp := r.post(r.production, "user:prescriber", eps+"/$process-message", accepted); resp.Code != 200 {
		t.Fatalf("%d %.300s", resp.Code, resp.Body)
	}
	r.cluster.Time = time.Date(2027, 9, 2, 9, 0, 0, 0, time.UTC)
	if resp := r.post(r.production, "user:prescriber", eps+"/$process-message", accepted); resp.Code != 200 {
		t.Errorf("a retry: %d %.300s", resp.Code, resp.Body)
	}
	for _, operation := range []string{"/$validate", "/$prepare", "/$process-message"} {
		resp := r.post(r.production, "user:prescriber", eps+operation, order(2))
		if resp.Code != 400 || !strings.Contains(resp.Header().Get(edge.HeaderErrorDetail), "validity period") {
			t.Errorf("%s: %d %.300s", operation, resp.Code, resp.Body)
		}
		resp = r.post(r.sandbox, "user:prescriber", eps+operation, order(2))
		if resp.Code != 200 || !strings.Contains(resp.Header().Get(validate.WarningHeader), "validity-ended") {
			t.Errorf("%s in the sandbox: %d %.300s", operation, resp.Code, resp.Body)
		}
	}
}

func TestASuccessorCorrectsSubmissionsForTheSamePatient(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		for id, code := range map[string]string{"X26HC038": "X26", "CLOSED": "R01", "CLINIC": "R02"} {
			s.change(string(mailboxes.RegistrySubject(id)), txn.Rule("", func(tx *txn.Tx) error {
				return mailboxes.Register(tx,
					mailboxes.Mailbox{ID: id, ODS: code, Password: "password", SharedKey: "key", Service: id == "X26HC038"})
			}))
		}
		s.load(harold.plain(), winifred.plain())
		his := func(id, status string) string { return encounter(id, harold.number, status) }
		hers := func(id, status string) string { return encounter(id, winifred.number, status) }
		submit := func(lines, report, harolds, winifreds string) {
			t.Helper()
			s.submit("CLINIC", "file", lines)
			got := fmt.Sprint(s.submissionReport("file"), s.activities(harold.number), s.activities(winifred.number))
			if want := report + harolds + " " + winifreds; got != want {
				t.Errorf("after\n%sgot %s, want %s", lines, got, want)
			}
		}
		// The closed trust's stamps are ahead of the successor's.
		for _, id := range []string{"a", "b", "c", "d", "e", "f"} {
			s.submit("CLOSED", id, his(id, "planned"))
			s.await("the file", func() bool { return slices.Contains(s.activities(harold.number), id) })
		}
		const gone = "entered-in-error"
		submit(hers("c", "planned")+his("d", "planned"), "[2,2,0,0,0,0,0,[2,0,0]]", "[a b c d d e f]", "[c]")
		s.succeed("R01", "R02", true)
		submit(his("a", gone)+his("b", "finished"), "[2,0,1,0,1,0,0,[1,0,0]]", "[b c d d e f]", "[c]")
		submit(his("a", gone)+his("b", "finished"), "[2,0,0,2,0,0,0,[1,0,0]]", "[b c d d e f]", "[c]")
		submit(his("c", gone)+his("d", gone)+his("d", gone), "[3,0,0,1,2,0,0,[0,0,0]]", "[b d e f]", "[c]")
		submit(his("d", gone)+hers("c", gone), "[2,0,0,1,1,0,0,[0,0,0]]", "[b d e f]", "[]")
		submit(encounter("e", "", gone), "[1,0,0,0,0,1,0,[0,0,0]] 1:subject", "[b d e f]", "[]")
		submit(hers("e", "finished"), "[1,1,0,0,0,0,0,[1,0,0]]", "[b d e f]", "[e]")

		// A correction that matches only later replaces the resource too.
		late := harold.but(func(d *details) { d.number = nth(8) })
		submit(encounter("f", late.number, "finished"), "[1,0,0,0,0,0,1,[0,0,0]] 1:none", "[b d e f]", "[e]")
		s.load(mergedInto(late, harold.number))
		s.pass(25 * time.Hour)
		s.await("the retry", func() bool { return len(s.activities(late.number)) == 1 })
		if got := fmt.Sprint(s.activities(harold.number)); got != "[b d e]" {
			t.Errorf("after the retry: %s", got)
		}
	})
}
