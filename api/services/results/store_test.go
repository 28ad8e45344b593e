package results

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"
	"pgregory.net/rapid"

	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/txn"
	"vertebra/lab/property"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const patient = "9996200027"

var (
	labA = access.Caller{Application: "shared", Organisation: "RR8"}
	labB = access.Caller{Application: "shared", Organisation: "RX1"}
)

// fixture is one patient's shard.
type fixture struct {
	t     rapid.TB
	shard *recordtest.FakeShard
	ids   *rand.ChaCha8
	now   time.Time
	// If set, audited is the caller that the audit log names for every write.
	audited *access.Caller
	// If set, successor has succeeded labA.
	successor access.Caller
}

func newFixture(t rapid.TB) *fixture {
	return &fixture{t: t, shard: recordtest.New(), ids: rand.NewChaCha8([32]byte{}), now: time.Unix(1_750_000_000, 0)}
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// withReport returns a document with an identifier, a DiagnosticReport that has the fields, and further entries.
func withReport(fields string, entries ...string) string {
	body, _ := sjson.SetRaw(minimal, "identifier", `{"system":"urn:lab","value":"1"}`)
	for _, entry := range append([]string{`{"resource":{"resourceType":"DiagnosticReport",` + fields + `}}`}, entries...) {
		body, _ = sjson.SetRaw(body, "entry.-1", entry)
	}
	return body
}

func concluding(text string) string {
	return withReport(`"status":"final","conclusion":"` + text + `"`)
}

// place takes a document through the steps before its transaction.
func (f *fixture) place(from access.Caller, body string) *upload {
	d, err := parseDocument([]byte(body))
	f.check(err)
	u := &upload{document: d, lineage: sender.Lineage{Own: sender.Of(from)}}
	if from.Organisation == f.successor.Organisation && from.Organisation != "" {
		u.lineage.Inherited = []string{sender.Of(labA)}
	}
	view := func(_ context.Context, _ record.Subject, fn func(record.Reader) error) error { return fn(f.shard) }
	lookup := func(context.Context, record.Subject, string, time.Time) (access.Caller, bool, error) {
		if f.audited == nil {
			return access.Caller{}, false, nil
		}
		return *f.audited, true, nil
	}
	_, _, err = u.place(context.Background(), view, from, lookup)
	f.check(err)
	return u
}

// store runs the transaction of an upload, and reports whether it delivered the document.
func (f *fixture) store(u *upload) (delivered bool, err error) {
	id, err := alias.NewIDInSlot(f.ids, aliasKind, "", patient)
	f.check(err)
	_, err = f.shard.Decide(patient, record.RequestID{}, txn.Rule(patient, func(tx *txn.Tx) error {
		_, _, err := u.store(tx, id, f.now)
		delivered = len(tx.Pending().Events) > 0
		return err
	}))
	return delivered, err
}

func (f *fixture) send(from access.Caller, body string) (delivered bool) {
	delivered, err := f.store(f.place(from, body))
	f.check(err)
	return delivered
}

func (f *fixture) visibleTo(mode access.Mode) (all []result) {
	visible := func(res result) (result, bool, error) {
		return res, res.isVisibleTo(access.Caller{Mode: mode}, f.now), nil
	}
	f.check(eachVisible(f.shard, patient, visible, func(res result) error {
		all = append(all, res)
		return nil
	}))
	return all
}

// listed returns a field of each report that a clinician finds, in sorted order.
func (f *fixture) listed(path string) string {
	var values []string
	for _, res := range f.visibleTo(access.HealthcareWorker) {
		report, err := res.report(f.shard, nil)
		f.check(err)
		values = append(values, gjson.GetBytes(report.JSON(), path).String())
	}
	slices.Sort(values)
	return fmt.Sprint(values)
}

// downgrade rewrites the results as a release of format 3 stores them.
func (f *fixture) downgrade() {
	f.rewrite(func(res *result) {
		res.Sender, res.ReportNumber, res.AllCodes, res.Codes, res.AllReports = "", "", false, nil, false
		res.HasFlags = false
		res.Report, _ = sjson.DeleteBytes(res.Report, "result")
	})
}

func (f *fixture) rewrite(change func(*result)) {
	for _, res := range f.visibleTo(access.HealthcareWorker) {
		change(&res)
		_, err := f.shard.Decide(patient, record.RequestID{}, txn.Rule(patient, func(tx *txn.Tx) error {
			results.Put(tx, results.Key(patient, res.ID), res)
			return nil
		}))
		f.check(err)
	}
}

// permutations returns every order of the numbers below n.
func permutations(n int) (all [][]int) {
	if n == 0 {
		return [][]int{nil}
	}
	for _, shorter := range permutations(n - 1) {
		for i := range n {
			all = append(all, slices.Insert(slices.Clone(shorter), i, n-1))
		}
	}
	return all
}

func TestTheLastIssuedVersionIsCurrentInEveryOrder(t *testing.T) {
	statuses := rapid.SampledFrom([]string{"registered", "partial", "preliminary", "final", "amended", "corrected",
		"appended", "cancelled", "entered-in-error", "unknown"})
	gaps := rapid.SampledFrom([]time.Duration{time.Millisecond, time.Second, 20 * time.Minute, 30 * time.Hour})
	property.Check(t, func(t *rapid.T) {
		issued := time.Date(2025, 3, 29, 23, 0, 0, 0, time.UTC)
		versions := make([]string, rapid.IntRange(2, 4).Draw(t, "versions"))
		for i := range versions {
			issued = issued.Add(gaps.Draw(t, "gap"))
			zone := time.FixedZone("", rapid.IntRange(-48, 56).Draw(t, "zone")*15*60)
			versions[i] = withReport(fmt.Sprintf(`"status":%q,"issued":%q,"conclusion":"%d"`,
				statuses.Draw(t, "status"), issued.In(zone).Format(time.RFC3339Nano), i))
		}
		for _, order := range permutations(len(versions)) {
			f, latest := newFixture(t), -1
			for _, i := range order {
				if delivered := f.send(labA, versions[i]); delivered != (i > latest) {
					t.Fatalf("version %d of %v: delivered is %v", i, order, delivered)
				}
				latest = max(latest, i)
				if got := f.listed("conclusion"); got != fmt.Sprint([]int{latest}) {
					t.Fatalf("after version %d of %v, %s is current", i, order, got)
				}
			}
		}
	})
}

func TestArrivalDecidesUnlessIssuedDiffers(t *testing.T) {
	for _, c := range [][3]string{ // the times of the first and the second to arrive, and which stays
		{"2025-03-04T15:00:00Z", "2025-03-04T14:00:00.000-01:00", "[second]"},
		{"2025-03-04T15:00:00Z", "", "[second]"},
		{"", "2025-03-04T15:00:00Z", "[second]"},
		{"2025-03-04T15:00:00Z", "2025-03-05T15:00:00+58:00", "[first]"},
		{"2016-12-31T23:59:60Z", "2016-12-31T23:59:59Z", "[first]"},
	} {
		f := newFixture(t)
		for i, name := range []string{"first", "second"} {
			body := concluding(name)
			if c[i] != "" {
				body, _ = sjson.Set(body, "entry.4.resource.issued", c[i])
			}
			f.send(labA, body)
		}
		if got := f.listed("conclusion"); got != c[2] {
			t.Errorf("%q: got %s", c, got)
		}
	}
}

func TestIdentifiersAreScopedToTheSender(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		from       access.Caller
		text, want string
	}{
		{labA, "a1", "[a1]"},
		{labB, "b1", "[a1 b1]"},
		{access.Caller{Application: "other", Organisation: "rr8"}, "a2", "[a2 b1]"},
		{labB, "b2", "[a2 b2]"},
		{access.Caller{Application: "RR8"}, "c1", "[a2 b2 c1]"},
		{access.Caller{Application: "other"}, "d1", "[a2 b2 c1 d1]"},
		{access.Caller{Application: "RR8"}, "c2", "[a2 b2 c2 d1]"},
	} {
		f.send(c.from, concluding(c.text))
		if got := f.listed("conclusion"); got != c.want {
			t.Fatalf("got %s, want %s", got, c.want)
		}
	}
}

func TestOnlyItsSenderReplacesALegacyResult(t *testing.T) {
	for _, c := range []struct {
		audited *access.Caller
		want    string
	}{{&labA, "[a b]"}, {nil, "[a b old]"}} {
		f := newFixture(t)
		f.send(labA, concluding("old"))
		f.downgrade()
		f.audited = c.audited
		f.send(labB, concluding("b"))
		if f.listed("conclusion") != "[b old]" {
			t.Fatalf("after another laboratory's result: %s", f.listed("conclusion"))
		}
		f.send(labA, concluding("a"))
		if f.listed("conclusion") != c.want {
			t.Errorf("got %s, want %s", f.listed("conclusion"), c.want)
		}
	}

	f := newFixture(t)
	late := f.place(labB, concluding("b"))
	f.send(labA, concluding("old"))
	f.downgrade()
	if _, err := f.store(late); !errors.Is(err, alias.ErrContended) {
		t.Errorf("a result from an unknown sender appeared during the request: got %v", err)
	}
}

func TestOnlyAChangeRestartsTheEmbargo(t *testing.T) {
	f := newFixture(t)
	resent, _ := sjson.Set(concluding("a"), "timestamp", "2025-06-20T10:00:00Z")
	for i, c := range []struct {
		body    string
		wait    time.Duration
		visible int
	}{{concluding("a"), embargo - 1, 0}, {resent, 1, 1}, {concluding("b"), embargo - 1, 0}, {concluding("b"), 1, 1}} {
		f.send(labA, c.body)
		f.now = f.now.Add(c.wait)
		if got := len(f.visibleTo(access.Patient)); got != c.visible {
			t.Errorf("step %d: the patient sees %d results", i, got)
		}
	}
}

func TestReportsAreFoundAndListedByTheirTests(t *testing.T) {
	observation := func(url, code string) string {
		return `{"fullUrl":"` + url + `","resource":{"resourceType":"Observation","code":` + code + `}}`
	}
	few := withReport(`"code":{"coding":[{"system":"s","code":"general"}]},
		"contained":[{"resourceType":"Observation","id":"c",
			"code":{"coding":[{"system":"s","code":"na","display":"Sodium"}]}}],
		"result":[{"reference":"k"},{"reference":"o"},{"reference":"nowhere"},{"reference":"#c"},{"display":"Other"}]`,
		observation("k", `{"text":"Potassium","coding":[{"system":"s","code":"k","display":"Serum potassium"}]}`),
		observation("u", `{"coding":[{"system":"t","code":"urea"}]}`))
	many := withReport(`"result":[]`)
	for i := range 200 {
		name := fmt.Sprint("test-", i)
		many, _ = sjson.Set(many, "entry.4.resource.result.-1", map[string]string{"reference": name})
		many, _ = sjson.SetRaw(many, "entry.-1",
			observation(name, `{"text":"Test","coding":[{"system":"http://snomed.info/sct","code":"`+name+`"}]}`))
	}
	for _, c := range []struct {
		body, path, listed string
		codes              map[string]bool
	}{
		{few, "result.#.display", `[["Potassium","Sodium"]]`,
			map[string]bool{"s|general": true, "s|k": true, "na": true, "t|": true, "t|urea": true, "s|urea": false}},
		{many, "result.#", "[64]", map[string]bool{"test-0": true, "test-199": true, "test-200": false}},
	} {
		f := newFixture(t)
		f.send(labA, c.body)
		for _, format := range []string{"current", "legacy"} {
			if got := f.listed(c.path); got != c.listed {
				t.Errorf("%s: listed %s, want %s", format, got, c.listed)
			}
			for token, want := range c.codes {
				if got, err := f.visibleTo(access.HealthcareWorker)[0].hasCode(f.shard, token); got != want || err != nil {
					t.Errorf("%s: code=%s: got %v, %v", format, token, got, err)
				}
			}
			f.downgrade()
		}
	}
}

// numbered returns a document whose conclusion is its own identifier, and whose report number is always the same.
func numbered(id, status string) string {
	body, _ := sjson.Set(withReport(`"status":"`+status+`","conclusion":"`+id+`"`), "identifier.value", id)
	body, _ = sjson.SetRaw(body, "entry.3.resource.identifier", `{"system":"urn:reports","value":"H-1"}`)
	return body
}

func TestACorrectionReplacesTheOnlyResultWithItsNumber(t *testing.T) {
	for format, rewrite := range map[string]func(*fixture){
		"current": func(*fixture) {},
		"0.7":     func(f *fixture) { f.rewrite(func(res *result) { res.ReportNumber = "" }) },
		"legacy":  (*fixture).downgrade,
	} {
		f := newFixture(t)
		f.audited = &labA
		f.send(labA, numbered("a1", "final"))
		rewrite(f)
		for _, c := range []struct {
			from             access.Caller
			id, status, want string
		}{
			{labB, "b1", "corrected", "[a1 b1]"},
			{labA, "a2", "corrected", "[a2 b1]"},
			{labA, "a3", "entered-in-error", "[a3 b1]"},
			{labB, "a3", "amended", "[a3 a3]"},
			{labA, "a1", "final", "[a1 a3]"}, // every identifier leads to the result
			{labA, "a2", "final", "[a2 a3]"},
			{labA, "a4", "final", "[a2 a3 a4]"},
			{labA, "a5", "corrected", "[a2 a3 a4 a5]"},
		} {
			f.send(c.from, numbered(c.id, c.status))
			if got := f.listed("conclusion"); got != c.want {
				t.Fatalf("%s: got %s, want %s", format, got, c.want)
			}
		}
	}
}

func TestACorrectionSeesTheResultsThatOvertakeIt(t *testing.T) {
	for count, want := range []string{"[fix]", "[fix]", "[0 1 fix]"} {
		f := newFixture(t)
		late := f.place(labA, numbered("fix", "corrected"))
		for i := range count {
			f.send(labA, numbered(fmt.Sprint(i), "final"))
		}
		_, err := f.store(late)
		if got := f.listed("conclusion"); err != nil || got != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}

func TestEveryReportOfADocumentIsListed(t *testing.T) {
	f := newFixture(t)
	f.send(labA, withReport(`"conclusion":"Normal"`,
		`{"fullUrl":"taken","resource":{"resourceType":"Specimen","collection":{"collectedDateTime":"2019-01-02"}}}`,
		`{"resource":{"resourceType":"DiagnosticReport","status":"final","conclusion":"Critical",
			"specimen":[{"reference":"taken"}],"code":{"coding":[{"system":"s","code":"second"}]}}}`))
	for _, format := range []string{"current", "0.9"} {
		const want = `[["Critical","2019-01-02"]]`
		if got := f.listed("contained.0.[conclusion,effectiveDateTime]"); got != want {
			t.Errorf("%s: listed %s, want %s", format, got, want)
		}
		if found, err := f.visibleTo(access.HealthcareWorker)[0].hasCode(f.shard, "second"); !found || err != nil {
			t.Errorf("%s: the second report's code: got %v, %v", format, found, err)
		}
		f.rewrite(func(res *result) {
			res.AllReports, res.HasFlags, res.Codes = false, false, nil
			res.Report, _ = sjson.DeleteBytes(res.Report, "contained")
		})
	}
}
