package e2e

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/adapter"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// numberByLetter gives NHS numbers one-letter names, to keep test cases readable.
var numberByLetter = map[string]string{"a": "9000000017", "b": "9000000025", "c": "9000000033", "d": "9990000042", "e": "9000000009"}

// mergedPerson returns the load line of a patient whose number was merged into another.
func mergedPerson(number, into string) []byte {
	return fmt.Appendf(nil, `{"resource":%s,"pds":{"supersededBy":%q}}`, put(number, "Smith").GetPutPerson().GetJson(), into)
}

// consentOf returns a valid Consent.
func consentOf(number, status string) string {
	person := "https://demographics.spineservices.nhs.uk/STU3/Patient/" + number
	return fmt.Sprintf(`{"resourceType":"Consent","status":%q,"patient":{"reference":%q},"dateTime":"2017-12-14T11:15:33Z",
		"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1","valueCodeableConcept":{"coding":[{"code":"OP"}]}}],
		"consentingParty":[{"reference":%[2]q}],"policy":[{"uri":"https://www.gov.uk/x"}],"purpose":[{"system":"http://snomed.info/sct","code":"370856009"}]}`, status, person)
}

// mergingRig returns a rig with tokens for the opt-out and de-identification services.
func mergingRig(t *testing.T) (r *rig, send func(method, path, as, body string) (int, string)) {
	r = newRig(t, edge.Limits{})
	for _, persona := range []string{"user:ndop", "app:deid"} {
		r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
	}
	base := r.serve(t).URL
	return r, func(method, path, as, body string) (int, string) {
		t.Helper()
		kind := "application/fhir+json"
		if as == "app:deid" {
			kind = "application/json"
		}
		status, _, resp := doURL(t, method, base+path, body, "Authorization", "Bearer "+as, "Content-Type", kind)
		return status, resp
	}
}

// released returns the letters of the numbers that a research release includes.
func released(t *testing.T, send func(method, path, as, body string) (int, string)) string {
	t.Helper()
	var got strings.Builder
	for _, letter := range slices.Sorted(maps.Keys(numberByLetter)) {
		status, resp := send(http.MethodPost, "/de-id/v1/pseudonymise", "app:deid",
			`{"domain":"dars-0001","type":"nhs-number","purpose":"research","values":["`+numberByLetter[letter]+`"]}`)
		if status != http.StatusOK {
			t.Fatal(status, resp)
		}
		if gjson.Get(resp, "values.0").Str != "" {
			got.WriteString(letter)
		}
	}
	return got.String()
}

// An opt-out applies to all of a patient's numbers. The step a>b merges a into b, a> loads a unmerged, and a! opts out
// under a.
func TestOptOutBindsEveryNumber(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ what, steps, released string }{ // a=b merges as earlier releases did
		{"nobody was merged", "a! a> b>", "bcde"},
		{"before the merge", "a> b> a! a>b", "cde"},
		{"behind the merge", "b> a>b a!", "cde"},
		{"under the retained number", "a> b> b! a>b", "cde"},
		{"the retained number is known to nobody", "a! a>b", "cde"},
		{"the retained number is loaded last", "a! a>b b>", "cde"},
		{"a chain, from its start", "a! a>b b>c c>d d>", "e"},
		{"a chain that was made from its end", "a! d> c>d b>c a>b", "e"},
		{"two that were merged into one", "a! a>c b>c c>", "de"},
		{"a merge that was taken back", "a! a>b b> a>", "bcde"},
		{"merged into another since", "a! a>b b> a>c", "bde"},
		{"taken back further on", "a! a>b b>c c> b>", "cde"},
		{"the other way round since", "a! a>b a> b>a", "cde"},
		{"a circle of an earlier build is nobody's to have", "a=b b=a", "cde"},
	} {
		t.Run(c.what, func(t *testing.T) {
			r, send := mergingRig(t)
			for step := range strings.FieldsSeq(c.steps) {
				if old, into, unnoted := strings.Cut(step, "="); unnoted {
					r.put(t, string(mergedPerson(numberByLetter[old], numberByLetter[into])))
					continue
				}
				who, into, merges := strings.Cut(step, ">")
				if merges {
					r.loadOne(t, numberByLetter[who], numberByLetter[into])
					continue
				}
				number := numberByLetter[strings.TrimSuffix(who, "!")]
				if status, resp := send(http.MethodPost, optOut, "user:ndop", consentOf(number, "active")); status != http.StatusCreated {
					t.Fatal(status, resp)
				}
			}
			if got := released(t, send); got != c.released {
				t.Errorf("%s: released %q, want %q", c.steps, got, c.released)
			}
		})
	}
}

// Withdrawing an opt-out either clears it under all of the patient's numbers or is rejected. The step a! opts out under
// a, a? withdraws with a new record, and a+ withdraws by updating the record of a.
func TestSharingCountsForEveryNumber(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ what, steps, refused, released string }{
		{"one record, under the old number", "a! a>b a+", "", "abcde"},
		{"a new one beside the opt-out", "a! a>b b?", "b?", "cde"},
		{"a new one where nobody opted out", "a? a>b b?", "", "abcde"},
		{"an opt-out under both, shared under the retained number", "a! b! a>b b+", "", "abcde"},
		{"an opt-out under both, shared under the old number", "a! b! a>b a+", "", "abcde"},
		{"a chain, from its middle", "a! b! c! a>b b>c b+", "", "abcde"},
		{"two people", "a! b! b+", "", "bcde"},
		{"opted out again since", "a! b! a>b b+ a!", "", "cde"},
	} {
		t.Run(c.what, func(t *testing.T) {
			r, send := mergingRig(t)
			ids, refused := map[string]string{}, ""
			for step := range strings.FieldsSeq(c.steps) {
				who := step[:1]
				r.cluster.Time = r.cluster.Time.Add(time.Minute)
				if _, into, merges := strings.Cut(step, ">"); merges {
					r.loadOne(t, numberByLetter[who], numberByLetter[into])
					continue
				}
				text := "inactive"
				if step[1] == '!' {
					text = "active"
				}
				method, path := http.MethodPost, optOut
				if id := ids[who]; id != "" {
					method, path = http.MethodPut, optOut+"/"+id
				}
				switch status, resp := send(method, path, "user:ndop", consentOf(numberByLetter[who], text)); {
				case status == http.StatusUnprocessableEntity && strings.Contains(resp, "DUPLICATE_REJECTED"):
					refused += step
				case status >= 300:
					t.Fatal(step, status, resp)
				default:
					ids[who] = gjson.Get(resp, "id").String()
				}
			}
			if got := released(t, send); got != c.released || refused != c.refused {
				t.Errorf("%s: released %q, want %q; refused %q, want %q", c.steps, got, c.released, refused, c.refused)
			}
		})
	}
}

// A retried withdrawal does not clear a later opt-out under another number, but does complete an interrupted
// withdrawal.
func TestARetryLiftsNoNewerOptOut(t *testing.T) {
	t.Parallel()
	r, _ := mergingRig(t)
	origin, ids := r.serve(t).URL, map[string]string{}
	send := func(method, path, body, request string) (int, string) {
		status, _, resp := doURL(t, method, origin+path, body, "Authorization", "Bearer user:ndop", "Content-Type", "application/fhir+json", "X-Request-ID", request)
		return status, resp
	}
	for i, letter := range []string{"a", "b"} {
		r.loadOne(t, numberByLetter[letter], "")
		_, resp := send(http.MethodPost, optOut, consentOf(numberByLetter[letter], "active"), fmt.Sprintf("11111111-2222-4333-8444-55555555555%d", i))
		ids[letter] = gjson.Get(resp, "id").String()
	}
	r.loadOne(t, numberByLetter["a"], numberByLetter["b"])
	share := func() int {
		status, _ := send(http.MethodPut, optOut+"/"+ids["b"], consentOf(numberByLetter["b"], "inactive"), "11111111-2222-4333-8444-555555555559")
		return status
	}
	optedOut := func() bool {
		_, resp := send(http.MethodGet, optOut+"?patient=https://demographics.spineservices.nhs.uk/STU3/Patient/"+numberByLetter["b"], "", "11111111-2222-4333-8444-555555555558")
		return gjson.Get(resp, "entry.0.resource.status").String() == "active"
	}
	decisions := 0
	r.cluster.Before = func(_ context.Context, name string) error {
		if name == "Decide" {
			if decisions++; decisions > 1 {
				return base.ErrUnavailable
			}
		}
		return nil
	}
	if status := share(); status < 500 || !optedOut() {
		t.Errorf("cut off: %d, opted out %t", status, optedOut())
	}
	r.cluster.Before = nil
	if status := share(); status != http.StatusOK || optedOut() {
		t.Errorf("sent again: %d, opted out %t", status, optedOut())
	}
	r.cluster.Time = r.cluster.Time.Add(time.Minute)
	if status, resp := send(http.MethodPut, optOut+"/"+ids["a"], consentOf(numberByLetter["a"], "active"), "11111111-2222-4333-8444-555555555557"); status != http.StatusOK {
		t.Fatal(status, resp)
	}
	if status := share(); status != http.StatusOK || !optedOut() {
		t.Errorf("sent once more: %d, opted out %t", status, optedOut())
	}
}

// Patients and auditors see the accesses under all of a patient's numbers. An access that names several of them is
// listed once.
func TestAccessesUnderEveryNumber(t *testing.T) {
	t.Parallel()
	over := &apitest.Cluster{Time: testDate()}
	l := openAuditLog(t, t.TempDir())
	for i, about := range []string{"a", "e", "ae", "b"} {
		entry := audit.Entry{Time: over.Time.Add(time.Duration(i) * time.Minute).UnixMicro(), Organisation: "ORG" + about, Service: "demographics", Operation: "Read", Status: 200}
		for _, letter := range about {
			entry.Subjects = append(entry.Subjects, record.Subject(numberByLetter[string(letter)]))
		}
		if err := l.Append(entry); err != nil {
			t.Fatal(err)
		}
	}
	shipper := &archive.Shipper{Cluster: over, Log: l, Keep: 100 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	if _, err := shipper.Round(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := &rig{edge: auditedEdge(t, over, l)}
	base := r.serve(t).URL
	reported := func(body string) string {
		var organisations []string
		for _, found := range regexp.MustCompile(`ods-organization-code","value":"ORG(\w+)"`).FindAllStringSubmatch(body, -1) {
			organisations = append(organisations, found[1])
		}
		return strings.Join(organisations, " ")
	}
	for _, c := range []struct{ into, person, auditor string }{{"", "ae e", "e ae"}, {numberByLetter["e"], "ae e a", "e ae a ae"}} {
		r.loadOne(t, numberByLetter["a"], c.into)
		_, _, own := doURL(t, http.MethodGet, base+"/access-record/FHIR/R4/AuditEvent?patient=https://fhir.nhs.uk/Id/nhs-number%7C"+numberByLetter["e"], "", "Authorization", "Bearer patient")
		if got := reported(own); got != c.person {
			t.Errorf("merged into %q: the person is told %q, want %q: %s", c.into, got, c.person, own)
		}
		if got := reported(askAccesses(t, r.edge, "auditor", `{"nhsNumber":"`+numberByLetter["e"]+`"}`).Body.String()); got != c.auditor {
			t.Errorf("merged into %q: the auditor is told %q, want %q", c.into, got, c.auditor)
		}
	}
}

// A merge that is interrupted at any step has no visible effect, and can be retried.
func TestMergeCutOff(t *testing.T) {
	t.Parallel()
	old, retained := numberByLetter["a"], numberByLetter["b"]
	for steps := range 3 {
		r, send := mergingRig(t)
		r.loadOne(t, old, "")
		r.loadOne(t, retained, "")
		if status, resp := send(http.MethodPost, optOut, "user:ndop", consentOf(old, "active")); status != http.StatusCreated {
			t.Fatal(status, resp)
		}
		client := vertebrav1.NewLocatorClient(r.dial(t))
		merge := &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: mergedPerson(old, retained)}}}
		left := steps
		r.cluster.Before = func(_ context.Context, name string) error {
			if left--; name == "Decide" && left < 0 {
				return base.ErrUnavailable
			}
			return nil
		}
		if _, err := client.Write(t.Context(), merge); err == nil {
			t.Errorf("cut off behind %d steps: it was answered as made", steps)
		}
		r.cluster.Before = nil
		found, err := client.Get(t.Context(), &vertebrav1.GetRequest{Selection: get(old).GetGet()})
		if err != nil || found.GetHeld().GetNhsNumber() != old || released(t, send) != "bcde" {
			t.Errorf("cut off behind %d steps: the number stands for %v, %v", steps, found, err)
		}
		if _, err := client.Write(t.Context(), merge); err != nil || released(t, send) != "cde" {
			t.Errorf("sent again: %v", err)
		}
	}
}

// Randomly interleaved merges, re-merges and unmerges of a few numbers never form a cycle.
func TestMergesFormNoCycle(t *testing.T) {
	t.Parallel()
	letters := slices.Sorted(maps.Keys(numberByLetter))[:4]
	seeds := map[[2]string]demographics.Seed{}
	for _, old := range letters {
		for _, into := range append(letters, "") {
			line := put(numberByLetter[old], "Smith").GetPutPerson().GetJson()
			if into != "" {
				line = mergedPerson(numberByLetter[old], numberByLetter[into])
			}
			if old != into {
				seed, err := demographics.ParseSeed(line)
				if err != nil {
					t.Fatal(err)
				}
				seeds[[2]string{old, into}] = seed
			}
		}
	}
	made, refused := 0, 0
	for chance := range uint64(2000) {
		random, over := rand.New(rand.NewPCG(chance, 1)), &apitest.Cluster{}
		var steps []func() (error, bool)
		for range 6 {
			old, into := letters[random.IntN(4)], append(letters, "")[random.IntN(5)]
			if old != into {
				next, stop := iter.Pull(mergeInSteps(t, over, seeds[[2]string{old, into}]))
				defer stop()
				steps = append(steps, next)
			}
		}
		for len(steps) > 0 {
			i := random.IntN(len(steps))
			switch err, _ := steps[i](); err {
			case nil:
				continue
			case io.EOF:
				made++
			default:
				refused++
			}
			steps = slices.Delete(steps, i, i+1)
		}
		for _, letter := range letters {
			hops := 0
			for at := fhir.Number(numberByLetter[letter]); at != ""; hops++ {
				view, err := over.View(t.Context(), "", base.Freshness{})
				if err != nil {
					t.Fatal(err)
				}
				holder, err := people.HolderOf(view, at)
				if err != nil || hops > len(letters) {
					t.Fatalf("chance %d: %s leads nowhere: %v", chance, letter, err)
				}
				at = holder.Into
			}
		}
	}
	if made < refused {
		t.Errorf("%d were made, %d refused", made, refused)
	}
}

// mergeInSteps runs a merge and yields before each transaction. The last value is the result, which is io.EOF on
// success.
func mergeInSteps(t *testing.T, over *apitest.Cluster, seed demographics.Seed) iter.Seq[error] {
	return func(yield func(error) bool) {
		decide := func(of record.Subject, rule func(record.Reader) (record.Mutation, error)) error {
			yield(nil)
			_, err := over.Update(t.Context(), of, record.RequestID{}, func(v record.Reader) (record.Mutation, error) { return rule(v) })
			return err
		}
		yield(cmp.Or(seed.Store(func(at record.Subject, fn txn.Func) error { return decide(at, txn.Rule(at, fn)) }), io.EOF))
	}
}

// When two opposite merges run in lockstep, as they might on distant nodes, one succeeds. They must not livelock.
func TestMergesInStep(t *testing.T) {
	t.Parallel()
	over := &apitest.Cluster{}
	var steps []func() (error, bool)
	for _, letters := range []string{"ab", "ba"} {
		seed, err := demographics.ParseSeed(mergedPerson(numberByLetter[letters[:1]], numberByLetter[letters[1:]]))
		if err != nil {
			t.Fatal(err)
		}
		next, stop := iter.Pull(mergeInSteps(t, over, seed))
		defer stop()
		steps = append(steps, next)
	}
	var ends []error
	for len(steps) > 0 {
		steps = slices.DeleteFunc(steps, func(next func() (error, bool)) bool {
			err, _ := next()
			if err != nil {
				ends = append(ends, err)
			}
			return err != nil
		})
	}
	if made := slices.Index(ends, io.EOF); made < 0 || ends[1-made] == io.EOF {
		t.Errorf("they came to %v", ends)
	}
}

// A merge that would form a cycle is rejected with the name of the offending field.
func TestMergeCycleIsRejected(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	for _, person := range []string{"ab", "bc", "c"} {
		r.loadOne(t, numberByLetter[person[:1]], numberByLetter[person[1:]])
	}
	client := vertebrav1.NewLocatorClient(r.dial(t))
	_, err := client.Write(t.Context(), &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{
		PutPerson: &vertebrav1.PutPerson{Json: mergedPerson(numberByLetter["c"], numberByLetter["a"])}}})
	if status.Code(err) != codes.InvalidArgument || !strings.Contains(fmt.Sprint(status.Convert(err).Details()), "pds/supersededBy") {
		t.Error(err, status.Convert(err).Details())
	}
	found, err := client.Get(t.Context(), &vertebrav1.GetRequest{Selection: get(numberByLetter["a"]).GetGet()})
	if err != nil || found.GetHeld().GetNhsNumber() != numberByLetter["c"] {
		t.Error(found, err)
	}
}

// An update based on a read before a merge must not change the surviving record, even if both records had the same
// version. An update based on a later read succeeds.
func TestUpdateOfWhatWasReadBeforeAMerge(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.loadOne(t, numberByLetter["a"], "")
	r.loadOne(t, numberByLetter["b"], "")
	patient := r.serve(t).URL + "/personal-demographics/FHIR/R4/Patient/" + numberByLetter["a"]
	update := func(version, gender string) int {
		status, _, _ := doURL(t, http.MethodPatch, patient, `{"patches":[{"op":"replace","path":"/gender","value":"`+gender+`"}]}`,
			"Content-Type", "application/json-patch+json", "If-Match", version)
		return status
	}
	_, before, _ := doURL(t, http.MethodGet, patient, "")
	r.loadOne(t, numberByLetter["a"], numberByLetter["b"])
	_, since, _ := doURL(t, http.MethodGet, patient, "")
	if status := update(before.Get("ETag"), "female"); status != http.StatusConflict {
		t.Errorf("read before the merge, %s: %d", before.Get("ETag"), status)
	}
	if status := update(since.Get("ETag"), "unknown"); status != http.StatusOK {
		t.Errorf("read since, %s: %d", since.Get("ETag"), status)
	}
	r.loadOne(t, numberByLetter["a"], numberByLetter["b"])
	if _, again, _ := doURL(t, http.MethodGet, patient, ""); again.Get("ETag") != `W/"3"` {
		t.Errorf("loaded again: %s", again.Get("ETag"))
	}
	r.loadOne(t, numberByLetter["c"], "")
	r.loadOne(t, numberByLetter["a"], numberByLetter["c"])
	if status := update(before.Get("ETag"), "female"); status != http.StatusConflict {
		t.Errorf("read before it was merged into another first: %d", status)
	}
}

// A record that was merged into an invalidated number does not prevent the patient from being created.
func TestCreateBesideAWithdrawnNumber(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	withdrawn := func(number, pds string) string {
		return strings.TrimSuffix(patientWithLocation(number, "U", "Zettler"), "}") + `,"pds":` + pds + `}`
	}
	r.put(t, withdrawn(numberByLetter["a"], `{"supersededBy":"`+numberByLetter["b"]+`"}`), withdrawn(numberByLetter["b"], `{"invalidated":true}`))
	status, _, resp := doURL(t, http.MethodPost, r.serve(t).URL+"/personal-demographics/FHIR/R4/Patient", createPatientBody("Zettler", "LS1 6AE"), "Content-Type", "application/json")
	if status != http.StatusCreated {
		t.Error(status, resp)
	}
}

// A patient is found through a chain of twelve merges.
func TestLongChain(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	var numbers []string
	for i := 999_000_100; len(numbers) < 12; i++ {
		if n, ok := fhir.NumberFor(fmt.Sprint(i)); ok {
			numbers = append(numbers, string(n))
		}
	}
	for i, number := range numbers {
		r.loadOne(t, number, strings.Join(numbers[i+1:min(i+2, len(numbers))], ""))
	}
	status, _, resp := doURL(t, http.MethodGet, r.serve(t).URL+"/personal-demographics/FHIR/R4/Patient/"+numbers[0], "")
	if got := gjson.Get(resp, "id").Str; status != http.StatusOK || got != numbers[11] {
		t.Error(status, resp)
	}
}

// Reading a number in a merge cycle, which earlier releases could store, reports that it identifies no patient.
func TestStoredMergeCycle(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.put(t, string(mergedPerson(numberByLetter["a"], numberByLetter["b"])), string(mergedPerson(numberByLetter["b"], numberByLetter["a"])))
	base := r.serve(t).URL
	for _, c := range []struct{ method, path, body string }{
		{http.MethodGet, "/Patient/" + numberByLetter["a"], ""},
		{http.MethodGet, "/Patient/" + numberByLetter["b"] + "/RelatedPerson", ""},
		{http.MethodPatch, "/Patient/" + numberByLetter["a"], `{"patches":[{"op":"replace","path":"/gender","value":"male"}]}`},
	} {
		status, _, resp := doURL(t, c.method, base+"/personal-demographics/FHIR/R4"+c.path, c.body,
			"Content-Type", "application/json-patch+json", "If-Match", `W/"1"`)
		if code := gjson.Get(resp, "issue.0.details.coding.0.code").Str; status != http.StatusNotFound || code != "INVALIDATED_RESOURCE" {
			t.Errorf("%s %s: %d %s", c.method, c.path, status, resp)
		}
	}
}

// Every kind of record resolves to the surviving number, even when it is requested without the Patient.
func TestEveryKindFollowsAChain(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	for _, person := range []string{"ab", "bc", "c"} {
		r.loadOne(t, numberByLetter[person[:1]], numberByLetter[person[1:]])
	}
	r.grant(t, "sandbox", "RX898", crisisPlan)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "nhsd-end-user-organisation-ods", "RX898")
	client := vertebrav1.NewLocatorClient(r.dial(t))
	for _, kind := range []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT, vertebrav1.Kind_KIND_RELATED_PERSONS, vertebrav1.Kind_KIND_POINTERS, vertebrav1.Kind_KIND_SUMMARY} {
		resp, err := client.Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: numberByLetter["a"], Kinds: []vertebrav1.Kind{kind}}})
		if got := resp.GetHeld().GetNhsNumber(); got != numberByLetter["c"] {
			t.Errorf("%s: %q, %v", kind, got, err)
		}
	}
}

// A backfill adds the reverse links for merges that earlier releases stored without them.
func TestOldMergesAreNoted(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		config := cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: t.TempDir(), CacheBytes: 8 << 20}
		skipToTestDate(t)
		start := func() adapter.Node { return adapter.Node{Node: clustertest.StartNode(t, config)} }
		noted := func(over adapter.Node, letter string) (letters string) {
			view, err := over.View(t.Context(), record.Subject(numberByLetter[letter]), base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			note, err := people.MergeListOf(view, fhir.Number(numberByLetter[letter]))
			if err != nil {
				t.Fatal(err)
			}
			for letter, number := range numberByLetter {
				if slices.Contains(note.Numbers, fhir.Number(number)) {
					letters += letter
				}
			}
			return letters
		}
		over := start()
		for _, merge := range []string{"ac", "bc", "cd"} {
			seed, err := demographics.ParseSeed(mergedPerson(numberByLetter[merge[:1]], numberByLetter[merge[1:]]))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := over.Update(t.Context(), seed.Subject(), record.RequestID{}, txn.Rule(seed.Subject(), seed.Put)); err != nil {
				t.Fatal(err)
			}
		}
		if c := noted(over, "c"); c != "" {
			t.Fatalf("noted already: %q", c)
		}
		if err := over.Close(); err != nil {
			t.Fatal(err)
		}
		config.Backfills = backfills("merges")
		over = start()
		defer over.Close()
		testenv.Eventually(t, "the backfill records the old merges", func() bool {
			return len(noted(over, "c")) >= 2 && noted(over, "d") == "c"
		})
	})
}
