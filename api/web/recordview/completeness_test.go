package recordview

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// generatedPatient returns a Patient with elements that the pages have formats for, and others that they cannot know.
// Each of its values is unique, and has a pointer in values.
func generatedPatient(rng *rand.Rand) (patient map[string]any, values []*string) {
	type object = map[string]any
	text := func() *string {
		values = append(values, new(fmt.Sprintf("V%08d", rng.IntN(1e8))))
		return values[len(values)-1]
	}
	some := func(item func() any) (list []any) {
		for range 1 + rng.IntN(3) {
			list = append(list, item())
		}
		return list
	}
	oneOf := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	period := func() any { return object{"start": text(), "end": oneOf("2001-01-01", "2999-01-01")} }
	reference := func() any {
		return object{"identifier": object{"value": text(), "period": period()}, "display": text()}
	}
	extension := func() any {
		url := "https://example.org/Extension-UKCore-" + oneOf("NominatedPharmacy", "NHSCommunication", "ContactPreference", "New")
		return object{"url": url, "valueReference": reference(), "extension": []any{
			object{"url": "language", "valueCodeableConcept": object{"coding": []any{
				object{"code": text(), "display": text()}, object{"system": text(), "code": text(), "display": text()},
			}}},
			object{"url": "interpreterRequired", "valueBoolean": text()},
		}}
	}
	patient = object{
		"id": "9995000008", "gender": text(), "birthDate": text(), "multipleBirthInteger": text(), "futureElement": text(),
		"name": some(func() any {
			return object{"use": oneOf("usual", "old"), "family": text(), "given": []any{text()}, "suffix": []any{text()}}
		}),
		"telecom": some(func() any {
			return object{"system": oneOf("phone", "email", "fax"), "use": text(), "value": text(), "period": period()}
		}),
		"address":             some(func() any { return object{"line": []any{text()}, "district": text(), "period": period()} }),
		"contact":             some(func() any { return object{"relationship": []any{object{"text": text()}}} }),
		"generalPractitioner": some(reference), "extension": some(extension),
	}
	return patient, values
}

func TestEveryChangeShowsInVersionsAndComparisons(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		patient, values := generatedPatient(rng)
		before, _ := json.Marshal(patient)
		var want []string
		for _, i := range rng.Perm(len(values))[:1+rng.IntN(5)] {
			was := *values[i]
			*values[i] = []string{strings.ToLower(was), was[:4] + " " + was[4:], was[:4] + "," + was[4:], was + "0"}[rng.IntN(4)]
			want = append(want, was, *values[i])
		}
		after, _ := json.Marshal(patient)
		history := web.ReadHistory(web.Response{Body: []byte(bundleOf(string(after), string(before)).body)}, web.Date)
		var compared []string
		for _, row := range compareRows(web.Patient{Result: gjson.ParseBytes(before)}, web.Patient{Result: gjson.ParseBytes(after)}) {
			for _, word := range slices.Concat(slices.Concat(row.Cells[0].Lines, row.Cells[1].Lines)...) {
				if row.Differs {
					compared = append(compared, word.Text)
				}
			}
		}
		for view, shown := range map[string]string{
			"versions": fmt.Sprint(history.Versions[0].Changes), "comparison": strings.Join(compared, " "),
		} {
			for _, value := range want {
				if !strings.Contains(shown, value) {
					t.Fatalf("seed %d: the %s lacks %q, from %s to %s: %s", seed, view, value, before, after, shown)
				}
			}
		}
	}
}

func TestOneChangeDoesNotHideAnother(t *testing.T) {
	version := func(phone string, interpreter bool) string {
		return fmt.Sprintf(`{"telecom":[{"system":"phone","value":%q}],"extension":[{"url":"x/Extension-UKCore-NHSCommunication",
			"extension":[{"url":"interpreterRequired","valueBoolean":%v}]}]}`, phone, interpreter)
	}
	history := web.ReadHistory(web.Response{Body: []byte(bundleOf(version("2", false), version("1", true)).body)}, web.Date)
	const want = "[{Phone 1 2} {Language interpreter required: true interpreter required: false}]"
	if got := fmt.Sprint(history.Versions[0].Changes); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestResultsListEveryReportByDate(t *testing.T) {
	found := bundleOf(`{"resourceType":"DiagnosticReport","id":"a","conclusion":"Old","effectiveDateTime":"2019-01-01"}`,
		`{"resourceType":"DiagnosticReport","id":"c","conclusion":"Wrong","status":"entered-in-error"}`,
		`{"resourceType":"DiagnosticReport","id":"b","conclusion":"Normal","effectiveDateTime":"2025-01-01",
			"contained":[{"id":"report-2","conclusion":"Critical","effectiveDateTime":"2026-01-01"}]}`)
	var got []string
	for _, one := range readResults(web.Response{Status: 200, Body: []byte(found.body)}).Items {
		got = append(got, one.Detail+" "+one.resultID)
	}
	if want := []string{"Critical b", "Normal b", "Old a", " c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A page costs the same however long the history is, and the pages together have every access.
func TestAccessHistoryIsCompleteInPages(t *testing.T) {
	for _, total := range []int{0, 1000, 10_000} {
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			from, _ := strconv.Atoi(r.FormValue("_after"))
			var entries []string
			for i := from; i < min(from+200, total); i++ { // a visit has 50 accesses
				at := today.Add(-time.Duration(i/50) * time.Hour).Format(time.RFC3339)
				entries = append(entries, `{"resource":{"resourceType":"AuditEvent","outcome":"0","recorded":"`+at+`"}}`)
			}
			links := ""
			if from+200 < total {
				links = fmt.Sprintf(`{"relation":"next","url":"https://node.example/AuditEvent?_after=%d"}`, from+200)
			}
			fmt.Fprintf(w, `{"link":[%s],"entry":[%s]}`, links, strings.Join(entries, ","))
		})
		names := organisationNames{web.Client{Handler: api, Browser: httptest.NewRequest(http.MethodGet, "/", nil)}, nil}
		s, sizes, parameters := session{Token: "abc"}, map[int]int{}, ""
		for more := true; more; {
			page := readAccesses(names, s, "9995000008", parameters)
			if len(page.Calls) > accessResponses {
				t.Fatalf("%d calls for one page of %d accesses", len(page.Calls), total)
			}
			for _, one := range page.Items {
				sizes[one.Requests]++
			}
			var about string
			about, more = s.open(page.Earlier)
			_, parameters, _ = strings.Cut(about, " ")
		}
		if want := map[int]int{50: total / 50}; total > 0 && !maps.Equal(sizes, want) {
			t.Errorf("%d accesses: the visits by size are %v, want %v", total, sizes, want)
		}
	}
}

func TestDocuments(t *testing.T) {
	const incomplete = "This document is incomplete"
	for _, c := range []struct {
		status            int
		contentType, body string
		aborts            bool
		want              []string
	}{
		{200, "text/plain", "Give 50 µg", false, []string{"Give 50 µg", "999 500 0008", "Back to the record"}},
		{200, "text/plain; charset=iso-8859-1", "Give 50 \xb5g", false, []string{"Give 50 µg"}},
		{200, "text/plain", "Give 50 µg of \xc2", true, []string{"Give 50 µg", incomplete}},
		{200, "text/html", "", false, []string{incomplete}},
		{200, "application/pdf", "", false, []string{incomplete}},
		{200, "", "", true, []string{incomplete}},
		{200, "text/html", `"><script>`, false, []string{`sandbox srcdoc="&#34;&gt;&lt;script&gt;"`}},
		{200, "application/fhir+json", "{}", false, []string{"filename=document.json"}},
		{200, "image/tiff", "II*", false, []string{"filename=document.tiff"}},
		{200, "text/rtf", `{\rtf1}`, false, []string{"filename=document.rtf"}},
		{302, "text/html", "", false, []string{"pointed to another address"}},
		{401, "text/html", "", false, []string{"did not allow you to open it"}},
	} {
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/ssp/document" {
				fmt.Fprint(w, `{"id":"9995000008"}`)
				return
			}
			w.Header().Set("Content-Type", c.contentType)
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
			if c.aborts {
				panic(http.ErrAbortHandler)
			}
		})
		v, w := &view{Config: Config{API: api, Now: time.Now}, pages: parsedPages}, httptest.NewRecorder()
		s := session{Token: "abc"}
		v.document(w, httptest.NewRequest(http.MethodGet, "/", nil), s, "?url=a 9995000008 agreed\n")
		got := w.Header().Get("Content-Disposition") + w.Body.String()
		if strings.Contains(got, incomplete) != slices.Contains(c.want, incomplete) {
			t.Errorf("%+v: the notice of an incomplete document is wrong in %s", c, got)
		}
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%+v: no %q in %s", c, want, got)
			}
		}
		for _, link := range groupsOf(`href="(/records/person/[^#"]*)`, got) {
			if about, _ := s.open(link); about != "9995000008 agreed\n" {
				t.Errorf("%+v: the way back loses the consent: %q", c, about)
			}
		}
	}
}

func TestARepeatedEntryIsAChange(t *testing.T) {
	const entry = `{"relationship":[{"text":"Carer"}]}`
	history := bundleOf(`{"contact":[`+entry+`,`+entry+`]}`, `{"contact":[`+entry+`]}`)
	changes := web.ReadHistory(web.Response{Body: []byte(history.body)}, web.Date).Versions[0].Changes
	if got := fmt.Sprint(changes); !strings.Contains(got, "In an emergency  relationship: Carer") {
		t.Errorf("got %s", got)
	}
}
