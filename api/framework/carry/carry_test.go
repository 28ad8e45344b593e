package carry

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

func parse(t testing.TB, text string) *fhir.Value {
	t.Helper()
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func carrier(t testing.TB, secret string) *Carrier {
	return New([]byte(secret), Identities{
		FormerNumbers: []fhir.Number{"9990000018"},
		Former: []*fhir.Value{
			parse(t, `{"name":[{"family":"Brontë-Hall","given":["Kayla","Rose"]}],
				"address":[{"line":["7 Tenter Croft","Leeds"],"postalCode":"LS6 2AA"}],"telecom":[{"value":"07700 900456"}]}`),
			parse(t, `{"resourceType":"RelatedPerson","name":[{"family":"Okafor"}]}`),
		},
		Number:  "9990000026",
		Patient: parse(t, `{"name":[{"use":"usual","family":"Marsh","given":["Rose"]}],"birthDate":"2019-04-05"}`),
	}, time.Time{})
}

const report = `{"resourceType":"Bundle","type":"document","identifier":{"system":"https://lab.example","value":"ACC-7781"},
"signature":{"data":"c2lnbmVk"},"entry":[
{"fullUrl":"urn:uuid:11111111-1111-4111-8111-111111111111","resource":{"resourceType":"Patient",
 "identifier":[{"system":"https://rx.example/mrn","value":"MRN-5150"}],"name":[{"family":"Brontë-Hall"}],
 "contact":[{"name":{"family":"Okafor"}}]}},
{"resource":{"resourceType":"DiagnosticReport","status":"final","code":{"text":"Potassium"},
 "text":{"status":"generated","div":"<div>Seen with her aunt Bea</div>"},"conclusion":"Her aunt Bea was told",
 "subject":{"reference":"urn:uuid:11111111-1111-4111-8111-111111111111","display":"Little K",
  "identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000018"}},
 "presentedForm":[{"contentType":"text/plain","data":"S2F5bGE=","url":"https://lab.example/ACC-7781"}],"remark":"unlisted",
 "extension":[{"url":"https://lab.example/visit","valueAddress":{"line":["2 Mill Lane"]}}]}},
{"resource":{"resourceType":"Location","position":{"latitude":53.8187,"longitude":-1.57}}},
{"resource":{"resourceType":"RelatedPerson","patient":{"reference":"Patient/9990000018"},"name":[{"family":"Okafor"}]}},
{"resource":{"resourceType":"Organization","name":"St James's",
 "identifier":[{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"RR8"}],"address":[{"line":["Beckett Street"]}]}}]}`

func TestRewriteRemovesTheFormerIdentity(t *testing.T) {
	v := parse(t, report)
	carrier(t, "secret").Rewrite(schema.R4, v)
	got := string(v.JSON())
	for _, hidden := range []string{"9990000018", "Brontë", "Okafor", "Bea", "Little K", "ACC-7781", "MRN-5150", "11111111-1111",
		"c2lnbmVk", "S2F5bGE", "Mill Lane", "53.8187", "unlisted"} {
		if strings.Contains(got, hidden) {
			t.Errorf("the copy has %q", hidden)
		}
	}
	for _, kept := range []string{"9990000026", "Marsh", "Potassium", `"final"`, "St James's", `"RR8"`, "Beckett Street"} {
		if !strings.Contains(got, kept) {
			t.Errorf("the copy lacks %q", kept)
		}
	}
	entries := v.Get("entry")
	if url, reference := entries.At(0).Get("fullUrl").Str(), entries.At(1).Get("resource").Get("subject").Get("reference").Str(); url != reference {
		t.Errorf("the reference %s no longer leads to %s", reference, url)
	}
}

func TestRewriteDependsOnlyOnTheSecret(t *testing.T) {
	rewritten := func(secret string) []byte {
		v := parse(t, report)
		carrier(t, secret).Rewrite(schema.R4, v)
		return v.JSON()
	}
	if first := rewritten("one"); !bytes.Equal(first, rewritten("one")) || bytes.Equal(first, rewritten("two")) {
		t.Error("want equal copies for one secret, and different copies for two")
	}
}

func TestLabelsAreWithheldOnlyIfTheyMentionTheFormerIdentity(t *testing.T) {
	for text, withheld := range map[string]bool{
		"One tablet daily":        false,
		"Rose takes one":          false, // the new identity keeps this name
		"Hallux valgus, in Leeds": false,
		"KAYLA takes one":         true,
		"given by Ms Bronte":      true,
		"call Mr Okafor":          true,
		"deliver to ls62aa":       true,
		"at 7, Tenter Croft":      true,
		"phone +44 7700 900456":   true,
		"for 999 000 0018":        true,
	} {
		if got := carrier(t, "secret").Label("Dosage.text", text); (got != text) != withheld {
			t.Errorf("Label(%q) = %q", text, got)
		}
	}
}

func TestReleaseRestoresOnlyWhatWasApproved(t *testing.T) {
	c, v := carrier(t, "secret"), parse(t, report)
	c.Rewrite(schema.R4, v)
	approved := Release{}
	for _, w := range c.TakeWithheld() {
		if w.Element == "DiagnosticReport.conclusion" || w.Element == "Attachment" {
			approved[w.Reference] = parse(t, string(w.Value))
		}
	}
	if !approved.Apply(v) || approved.Apply(v) {
		t.Error("want a change from the first Apply only")
	}
	released := v.Get("entry").At(1).Get("resource")
	if got := released.Get("conclusion").Str(); got != "Her aunt Bea was told" {
		t.Errorf("conclusion = %q", got)
	}
	if got := released.Get("presentedForm").At(0).Get("data").Str(); got != "S2F5bGE=" {
		t.Errorf("attachment data = %q", got)
	}
	if _, withheld := ReferenceIn(released.Get("text").Get("div").Str()); !withheld {
		t.Error("the narrative was released without approval")
	}
	if left := c.TakeWithheld(); len(left) > 0 {
		t.Errorf("TakeWithheld returned %d values twice", len(left))
	}
}

func FuzzRewrite(f *testing.F) {
	f.Add(report)
	f.Add(`{"resourceType":"Observation","code":[1,{"text":null}],"_status":7,"note":"x","contained":[[],null]}`)
	f.Fuzz(func(t *testing.T, text string) {
		v, err := fhir.ParseJSON([]byte(text))
		if err != nil {
			return
		}
		carrier(t, "secret").Rewrite(schema.R4, v)
		if _, err := fhir.ParseJSON(v.JSON()); err != nil && fhir.ExceededLimit(err) == 0 {
			t.Errorf("the copy is not JSON: %v", err)
		}
	})
}

// An operation that resumes after an upgrade must derive the IDs of the copies that it has already stored.
func TestDerivedUUIDNeverChanges(t *testing.T) {
	c := &Carrier{secret: []byte("secret")}
	if got, want := c.UUID("FORMER-ID"), "f94fa3d5-c58c-44a5-bfeb-8ef18b6d8952"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
