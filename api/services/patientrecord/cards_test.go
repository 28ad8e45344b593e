package patientrecord

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
)

func testKey(t *testing.T, seed byte) cardKey {
	t.Helper()
	key, err := newKey(rand.NewChaCha8([32]byte{seed}), now)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func testDose(vaccine, status string, year int, lot string) service.Resource {
	return service.Resource{Type: "Immunization", Kind: vaccine, Body: fmt.Appendf(nil, `{"id":"1","status":%q,
		"vaccineCode":{"text":"T","coding":[{"system":"s","code":"c","display":"D"}]},"location":{"display":"L"},
		"occurrenceDateTime":"%d-07-01T00:30:00+01:00","lotNumber":%q}`, status, year, lot)}
}

// verifiedCards issues cards for the doses, and returns their payloads.
func verifiedCards(t *testing.T, requested string, doses ...service.Resource) (payloads []string) {
	t.Helper()
	found := recordOf(`{"id":"9990000018","birthDate":"1988-05-17","gender":"female",
		"name":[{"use":"old","family":"Bell"},{"id":"1","use":"usual","family":"Okoro","given":["Imani"]}]}`)
	found.resources = append(found.resources, doses...)
	ring := keyRing{testKey(t, 1)}
	cards, err := buildCards(found, strings.Fields(requested), ring, "https://issuer.example")
	if err != nil {
		t.Fatal(err)
	}
	for _, card := range cards {
		signed, err := jose.ParseSignedCompact(card, []jose.SignatureAlgorithm{jose.ES256})
		if err != nil || len(card) > maxCardLength {
			t.Fatalf("a card of %d characters: %v", len(card), err)
		}
		compressed, err := signed.Verify(ring.published())
		payload, corrupt := io.ReadAll(flate.NewReader(bytes.NewReader(compressed)))
		if err != nil || corrupt != nil {
			t.Fatal(err, corrupt)
		}
		payloads = append(payloads, string(payload))
	}
	return payloads
}

func TestCardHasOnlyTheListedElements(t *testing.T) {
	got := verifiedCards(t, "Immunization", testDose("COVID", "completed", 2021, "A"), testDose("FLU", "not-done", 2021, "B"))
	const want = `{"iss":"https://issuer.example","nbf":1780315140,"exp":1795867200,"vc":{"type":[` +
		`"https://smarthealth.cards#health-card","https://smarthealth.cards#immunization","https://smarthealth.cards#covid19"],` +
		`"credentialSubject":{"fhirVersion":"4.0.1","fhirBundle":{"resourceType":"Bundle","type":"collection","entry":[` +
		`{"fullUrl":"resource:0","resource":{"resourceType":"Patient","name":[{"family":"Okoro","given":["Imani"]}],` +
		`"birthDate":"1988-05-17"}},{"fullUrl":"resource:1","resource":{"resourceType":"Immunization","status":"completed",` +
		`"vaccineCode":{"coding":[{"system":"s","code":"c"}]},"patient":{"reference":"resource:0"},` +
		`"occurrenceDateTime":"2021-07-01","lotNumber":"A"}}]}}}}`
	if !slices.Equal(got, []string{want}) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func lotsOf(payloads []string) (lots []string) {
	for _, payload := range payloads {
		for _, lot := range gjson.Get(payload, "vc.credentialSubject.fhirBundle.entry.#.resource.lotNumber").Array() {
			lots = append(lots, lot.Str)
		}
	}
	return lots
}

func TestCredentialTypesMustAllFit(t *testing.T) {
	for requested, want := range map[string]string{
		"Immunization": "CF", "#immunization " + cardTypes + "#health-card": "CF",
		"Immunization " + cardTypes + "#covid19": "C", "Immunization Observation": "",
	} {
		cards := verifiedCards(t, requested, testDose("FLU", "completed", 2020, "F"), testDose("COVID", "completed", 2021, "C"))
		if got := strings.Join(lotsOf(cards), ""); got != want || len(cards) != len(want) {
			t.Errorf("%s: %d cards with the lots %q, want %q", requested, len(cards), got, want)
		}
	}
}

func TestLongCardsAreSplitWithoutLosingDoses(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var doses []service.Resource
	var want []string
	for i := range 61 {
		want = append(want, fmt.Sprintf("%x", random.Uint64()))
		doses = append(doses, testDose("FLU", "completed", 1960+i, want[i]))
	}
	slices.Reverse(doses)
	if cards := verifiedCards(t, "Immunization", doses...); len(cards) < 2 || !slices.Equal(lotsOf(cards), want) {
		t.Errorf("%d cards with the lots %v, want %v", len(cards), lotsOf(cards), want)
	}
}

func TestRestoreRevivesNoKey(t *testing.T) {
	a, b := testKey(t, 1), testKey(t, 2)
	retired := cardKey{Key: a.Key.Public()}
	for name, c := range map[string]struct {
		later     keyRing
		published int
		signs     bool
	}{"unchanged": {keyRing{a}, 1, true}, "retired": {keyRing{retired, b}, 1, false}, "withdrawn": {keyRing{b}, 0, false}} {
		if ring, _ := withoutWithdrawn(keyRing{a}, c.later); len(ring) != c.published || ring.canSign() != c.signs {
			t.Errorf("%s: %d keys, can sign: %t", name, len(ring), ring.canSign())
		}
	}
}
