package e2e

import (
	"fmt"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/adapter"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// restrictedLine converts a test step to a load line. The step aR loads a as restricted, a- loads it without a
// confidentiality code, and aR>b also merges a into b.
func restrictedLine(step string) string {
	line := patientWithLocation(numberByLetter[step[:1]], step[1:2], "Quincey")
	if step[1] == '-' {
		line = strings.Replace(line, `"security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":"-"}]`, `"lastUpdated":"2020-01-01T00:00:00Z"`, 1)
	}
	if into := numberByLetter[strings.TrimPrefix(step[2:], ">")]; into != "" {
		line = strings.TrimSuffix(line, "}") + `,"pds":{"supersededBy":"` + into + `"}}`
	}
	return line
}

// All of a patient's numbers take the strictest confidentiality among them, in any load order, until that number is
// reloaded with a lower one.
func TestMergeKeepsTheStricter(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ what, steps, hidden string }{ // hidden lists the letters whose address is redacted
		{"nobody is restricted", "aU bU aU>b", ""},
		{"the one that is given up", "aR bU aR>b", "ab"},
		{"the one that stays", "aU bR aU>b", "ab"},
		{"restricted with the merge", "aU bU aV>b", "ab"},
		{"without a word", "aR bU a->b", "ab"},
		{"merged before the other is known", "aR>b bU", "ab"},
		{"merged before the other is known, which says nothing", "aR>b b-", "ab"},
		{"restricted after the merge", "aU bU aU>b aR>b", "ab"},
		{"the other is loaded again", "aR bU aR>b bU", "ab"},
		{"over two", "aR bU cU aR>b bU>c", "abc"},
		{"over two, the last first", "aR bU cU bU>c aR>b", "abc"},
		{"over two, restricted behind", "aU bU cU aU>b bU>c aR>b cU", "abc"},
		{"one of two", "aR bU cU aR>c bU>c cU", "abc"},
		{"ended under one of two", "aR bR cU aR>c bR>c aU>c cU", "abc"},
		{"ended where it began", "aR bU aR>b aU>b bU", ""},
		{"ended in the chain", "aR bU cU aR>b bU>c aU>b bU>c cU", ""},
		{"taken back", "aR bU aR>b aR", "ab"},
		{"taken back, and the other ended", "aR bU aR>b aR bU", "a"},
		{"merged into another", "aR bU cU aR>b aR>c bU cU", "ac"},
	} {
		r := newRig(t, edge.Limits{})
		r.tokens[access.TokenID("app")], _ = access.PersonaCaller("app")
		base := r.serve(t).URL + pds
		stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range strings.Fields(c.steps) { // with a second patient, to use the batched path
			err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{put(numberByLetter["e"], "Smith"),
				{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(restrictedLine(step))}}}}})
			if err != nil {
				t.Fatal(err)
			}
			resp, err := stream.Recv()
			if err != nil || resp.GetResults()[0].GetError() != nil || resp.GetResults()[1].GetError() != nil {
				t.Fatalf("%s: %s: %v, %v", c.what, step, resp, err)
			}
		}
		var hidden strings.Builder
		for _, letter := range []string{"a", "b", "c"} {
			status, _, read := doURL(t, "GET", base+"/Patient/"+numberByLetter[letter], "", "Authorization", "Bearer app")
			if status == 200 && !strings.Contains(read, "1 Secret Street") {
				hidden.WriteString(letter)
			}
		}
		if hidden.String() != c.hidden {
			t.Errorf("%s: hidden are %q, want %q", c.what, hidden.String(), c.hidden)
		}
		_, _, found := doURL(t, "GET", base+"/Patient?family=Quincey&birthdate=eq1984-03-02&address-postalcode="+url.QueryEscape("LS1 6AE"), "", "Authorization", "Bearer app")
		for _, e := range gjson.Get(found, "entry").Array() {
			if e.Get("resource.meta.security.0.code").Str == "V" {
				// The name and the birth date find a very restricted patient, so the postcode must make no difference.
				_, _, elsewhere := doURL(t, "GET", base+"/Patient?family=Quincey&birthdate=eq1984-03-02&address-postalcode=M11AE", "", "Authorization", "Bearer app")
				if !strings.Contains(elsewhere, e.Raw) {
					t.Errorf("%s: the search confirms the postcode: %s", c.what, found)
				}
			} else if n := e.Get("resource.id").String(); slices.ContainsFunc(strings.Split(c.hidden, ""), func(letter string) bool { return numberByLetter[letter] == n }) {
				t.Errorf("%s: found by the postcode: %s", c.what, found)
			}
		}
		if c.hidden == "abc" && gjson.Get(found, "total").Int() != 0 {
			t.Errorf("%s: counted by the postcode: %s", c.what, found)
		}
		if err := stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
	}
}

// Under randomly interleaved loads and merges, no number resolves to a less restricted one.
func TestMergesKeepRestrictions(t *testing.T) {
	t.Parallel()
	letters := slices.Sorted(maps.Keys(numberByLetter))[:3]
	seeds := map[string]demographics.Seed{}
	for _, old := range letters {
		for _, code := range []string{"U", "R", "-"} {
			for _, into := range append(letters, "") {
				step := old + code + ">" + into
				if old != into {
					seed, err := demographics.ParseSeed([]byte(restrictedLine(step)))
					if err != nil {
						t.Fatal(err)
					}
					seeds[step] = seed
				}
			}
		}
	}
	steps, merged := slices.Sorted(maps.Keys(seeds)), 0
	chances := testenv.Size(450, 1500)
	for chance := range uint64(chances) {
		random, over := rand.New(rand.NewPCG(chance, 2)), &apitest.Cluster{}
		var began []string
		var open []func() (error, bool)
		refused := false
		for range 6 {
			step := steps[random.IntN(len(steps))]
			next, stop := iter.Pull(mergeInSteps(t, over, seeds[step]))
			defer stop()
			began, open = append(began, step), append(open, next)
		}
		for len(open) > 0 {
			i := random.IntN(min(len(open), 3))
			if err, _ := open[i](); err != nil {
				refused = refused || err != io.EOF
				open = slices.Delete(open, i, i+1)
			}
		}
		if refused { // a merge rejected as a cycle has already restricted its chain
			continue
		}
		view, err := over.View(t.Context(), "", base.Freshness{})
		if err != nil {
			t.Fatal(err)
		}
		standing := func(n string) (people.AccessStatus, bool) {
			rec, found, err := view.Get(record.Key{Subject: record.Subject(n), Table: record.Demographics})
			if err != nil || !found {
				return people.AccessStatus{}, false
			}
			s, err := people.AccessStatusOf(rec)
			return s, err == nil
		}
		for _, letter := range letters {
			old, known := standing(numberByLetter[letter])
			if kept, found := standing(string(old.Status.MergedInto)); known && found {
				merged++
				if kept.Security.Stricter(old.Security) != kept.Security {
					t.Fatalf("chance %d: %v: %s is %c, and the number that it was merged into %c", chance, began, letter, old.Security, kept.Security)
				}
			}
		}
	}
	if merged < chances/3 {
		t.Errorf("only %d merges came about", merged)
	}
}

// birthNotification returns a birth notification.
func birthNotification(mother, family, day string) string {
	observation := func(code, value string) string {
		return fmt.Sprintf(`{"resource":{"resourceType":"Observation","code":{"coding":[{"code":%q}]},%s}}`, code, value)
	}
	return `{"resourceType":"Bundle","type":"transaction","entry":[{"resource":` + strings.ReplaceAll(createPatientBody(family, "LS1 6AE"), "1984-03-02", day) + `},` + strings.Join([]string{
		observation("364589006", `"valueQuantity":{"value":3552}`), observation("237364002", `"valueCodeableConcept":{"coding":[{"code":"1"}]}`),
		observation("268477000", `"valueQuantity":{"value":38}`), observation("246435002", `"valueInteger":1`),
		observation("66091009", `"valueCodeableConcept":{"coding":[{"code":"N"}]}`), `{"resource":{"resourceType":"RelatedPerson"}}`,
		`{"resource":{"resourceType":"Patient","identifier":[{"value":"` + mother + `"}]}}`, `{"resource":{"resourceType":"Organization"}}`,
		`{"resource":{"resourceType":"Location"}}`, `{"resource":{"resourceType":"CareTeam"}}`, `{"resource":{"resourceType":"Practitioner"}}`,
	}, ",") + `]}`
}

// Neither the response to a birth nor the child's record discloses a restricted mother's address or identity, whichever
// of her numbers the notification uses.
func TestNewbornOfARestrictedMother(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		steps  string
		hidden bool
	}{{"aU", false}, {"aR", true}, {"aV", true}, {"bR aU>b", true}, {"bU aR>b", true}, {"", false}} {
		r := newRig(t, edge.Limits{})
		for _, persona := range []string{"app", "user:clinician"} {
			r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
		}
		base, client := r.serve(t).URL+pds, vertebrav1.NewLocatorClient(r.dial(t))
		for _, step := range strings.Fields(c.steps) {
			if _, err := client.Write(t.Context(), &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{
				PutPerson: &vertebrav1.PutPerson{Json: []byte(restrictedLine(step))}}}); err != nil {
				t.Fatal(err)
			}
		}
		day := r.cluster.Time.Format(time.DateOnly)
		status, _, born := doURL(t, "POST", base+"/Patient/$process-birth-details", birthNotification(numberByLetter["a"], "Newborn", day),
			"Authorization", "Bearer user:clinician", "Content-Type", "application/fhir+json", "X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
		number := gjson.Get(born, "id").String()
		if status != 201 || number == "" {
			t.Fatal(status, born)
		}
		text := born
		for _, path := range []string{"/Patient/" + number, "/Patient/" + number + "/RelatedPerson", "/Patient?family=Newborn&birthdate=eq" + day,
			"/Patient?family=Newborn&birthdate=eq" + day + "&address-postalcode=LS16AE"} {
			_, _, resp := doURL(t, "GET", base+path, "", "Authorization", "Bearer app")
			text += resp
		}
		if reported := strings.Contains(text, "Boar Lane") || strings.Contains(text, numberByLetter["a"]); reported == c.hidden {
			t.Errorf("%q: %s", c.steps, text)
		}
	}
}

// A backfill propagates restrictions across merges that an earlier release stored.
func TestOldMergesRestrict(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		config := cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: t.TempDir(), CacheBytes: 8 << 20}
		skipToTestDate(t)
		start := func() adapter.Node { return adapter.Node{Node: clustertest.StartNode(t, config)} }
		security := func(over adapter.Node, letter string) people.Security {
			view, err := over.View(t.Context(), record.Subject(numberByLetter[letter]), base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			rec, _, err := view.Get(record.Key{Subject: record.Subject(numberByLetter[letter]), Table: record.Demographics})
			if err != nil {
				t.Fatal(err)
			}
			standing, err := people.AccessStatusOf(rec)
			if err != nil {
				t.Fatal(err)
			}
			return standing.Security
		}
		over := start()
		for _, step := range []string{"bU", "dU", "aR>b", "cU>d"} {
			seed, err := demographics.ParseSeed([]byte(restrictedLine(step)))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := over.Update(t.Context(), seed.Subject(), record.RequestID{}, txn.Rule(seed.Subject(), seed.Put)); err != nil {
				t.Fatal(err)
			}
		}
		if b := security(over, "b"); b != people.Unrestricted {
			t.Fatalf("restricted already: %c", b)
		}
		if err := over.Close(); err != nil {
			t.Fatal(err)
		}
		config.Backfills = backfills("merges", "restrictions")
		over = start()
		defer over.Close()
		testenv.Eventually(t, "the backfill restricts the surviving record", func() bool {
			return security(over, "b") == people.Restricted
		})
		if d := security(over, "d"); d != people.Unrestricted {
			t.Errorf("another is %c", d)
		}
	})
}
