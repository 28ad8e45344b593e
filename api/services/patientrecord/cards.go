package patientrecord

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
)

const (
	cardTypes    = "https://smarthealth.cards"
	cardFileType = "application/smart-health-card"
	// covidVaccine is the vaccine type whose cards also have the type #covid19.
	covidVaccine = "COVID"
	// maxCardLength is the longest card that fits in one QR code.
	maxCardLength = 1195
	// cardLifetime is short because a card cannot be revoked.
	cardLifetime = 180 * 24 * time.Hour
)

// A card lists what it holds, so that it has no identifier, address, organisation or free text.
var (
	cardName = visibility.Object(visibility.Elements{"family": visibility.Text, "given": visibility.Each(visibility.Text)})
	cardCode = visibility.OrMask(visibility.Object(visibility.Elements{
		"coding": visibility.Object(visibility.Elements{"system": visibility.Text, "code": visibility.Text}),
	}))
)

// issueCards handles $health-cards-issue.
func (s *server) issueCards(ctx context.Context, c service.Call, n fhir.Number, p parameters) (fhir.Response, error) {
	requested := p["credentialType"]
	if requested == nil || slices.Contains(requested, "") {
		return fhir.Response{}, invalid("The parameter credentialType is required, with a valueUri")
	}
	ring, err := s.keys.load(ctx)
	if err != nil {
		return fhir.Response{}, err
	}
	want := selection{number: n, types: []string{"Patient", "Immunization"}, needsName: true}
	return s.read(ctx, c, want, func(found *contents) (fhir.Response, error) {
		if found.withheld != nil { // an empty response would mean that the patient has no vaccinations
			return fhir.Response{}, errorCodes.Forbidden("The caller may not read vaccinations")
		}
		cards, err := buildCards(found, requested, ring, s.baseURL())
		return cardsResponse(cards, c.Request().Header("Accept")), err
	})
}

// fitsAll reports whether the cards of a vaccine type have every requested credential type.
func fitsAll(requested []string, vaccine string) bool {
	has := []string{"Immunization", "#immunization", cardTypes + "#immunization", cardTypes + "#health-card"}
	if vaccine == covidVaccine {
		has = append(has, cardTypes+"#covid19")
	}
	return !slices.ContainsFunc(requested, func(name string) bool { return !slices.Contains(has, name) })
}

// buildCards returns the signed cards for a record, ordered by vaccine type and then by date.
func buildCards(found *contents, requested []string, ring keyRing, issuer string) (cards []string, err error) {
	w := cardWriter{issuer: issuer, now: found.asOf, patient: cardPatient(gjson.ParseBytes(found.resources[0].Body))}
	if w.signer, err = ring.signer(); err != nil {
		return nil, err
	}
	if w.deflater, err = flate.NewWriter(nil, flate.BestCompression); err != nil {
		return nil, err
	}
	byVaccine := map[string][]*fhir.Value{}
	for _, one := range found.resources[1:] {
		if dose := gjson.ParseBytes(one.Body); dose.Get("status").Str == "completed" {
			byVaccine[one.Kind] = append(byVaccine[one.Kind], cardDose(dose))
		}
	}
	for _, vaccine := range slices.Sorted(maps.Keys(byVaccine)) {
		if !fitsAll(requested, vaccine) {
			continue
		}
		slices.SortStableFunc(byVaccine[vaccine], func(a, b *fhir.Value) int {
			return cmp.Compare(a.Get("occurrenceDateTime").Str(), b.Get("occurrenceDateTime").Str())
		})
		if cards, err = w.appendCards(cards, vaccine, byVaccine[vaccine]); err != nil {
			return nil, err
		}
	}
	return cards, nil
}

func cardPatient(source gjson.Result) *fhir.Value {
	var names *fhir.Value
	if name := cmp.Or(cardName(source.Get(`name.#(use=="usual")`)), cardName(source.Get("name.0"))); name != nil {
		names = fhir.Array(name)
	}
	return fhir.Object("resourceType", "Patient", "name", names, "birthDate", visibility.DateTime(source.Get("birthDate")))
}

func cardDose(source gjson.Result) *fhir.Value {
	return fhir.Object("resourceType", "Immunization", "status", "completed",
		"vaccineCode", cardCode(source.Get("vaccineCode")), "patient", fhir.Object("reference", "resource:0"),
		"occurrenceDateTime", dayOf(source.Get("occurrenceDateTime").Str),
		"lotNumber", visibility.Text(source.Get("lotNumber")))
}

// cardWriter signs the cards of one patient.
type cardWriter struct {
	issuer   string
	now      time.Time
	patient  *fhir.Value
	signer   jose.Signer
	deflater *flate.Writer
}

// appendCards appends a card with the doses. If that is too long for a QR code, it halves the doses until each card
// fits or has only one.
func (w *cardWriter) appendCards(cards []string, vaccine string, doses []*fhir.Value) ([]string, error) {
	card, err := w.sign(w.payload(vaccine, doses))
	if err != nil || len(card) <= maxCardLength || len(doses) == 1 {
		return append(cards, card), err
	}
	if cards, err = w.appendCards(cards, vaccine, doses[:len(doses)/2]); err != nil {
		return nil, err
	}
	return w.appendCards(cards, vaccine, doses[len(doses)/2:])
}

func (w *cardWriter) payload(vaccine string, doses []*fhir.Value) []byte {
	types := fhir.Array(fhir.NewString(cardTypes+"#health-card"), fhir.NewString(cardTypes+"#immunization"))
	if vaccine == covidVaccine {
		types.Items = append(types.Items, fhir.NewString(cardTypes+"#covid19"))
	}
	entries := fhir.Array()
	for i, resource := range append([]*fhir.Value{w.patient}, doses...) {
		entries.Items = append(entries.Items, fhir.Object("fullUrl", "resource:"+strconv.Itoa(i), "resource", resource))
	}
	bundle := fhir.Object("resourceType", "Bundle", "type", "collection", "entry", entries)
	subject := fhir.Object("fhirVersion", "4.0.1", "fhirBundle", bundle)
	validFrom := w.now.Add(-time.Minute) // a verifier's clock may be slow
	return fhir.Object("iss", w.issuer, "nbf", int(validFrom.Unix()), "exp", int(w.now.Add(cardLifetime).Unix()),
		"vc", fhir.Object("type", types, "credentialSubject", subject)).JSON()
}

// sign compresses a payload with raw DEFLATE, and returns it as a compact JWS.
func (w *cardWriter) sign(payload []byte) (string, error) {
	var compressed bytes.Buffer
	w.deflater.Reset(&compressed)
	_, err := w.deflater.Write(payload)
	if err = cmp.Or(err, w.deflater.Close()); err != nil {
		return "", err
	}
	signed, err := w.signer.Sign(compressed.Bytes())
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}

// cardsResponse returns the cards as a file if the Accept header names that type, and otherwise as Parameters.
func cardsResponse(cards []string, accept string) fhir.Response {
	plain, named := fhir.Array(), fhir.Array()
	for _, card := range cards {
		plain.Items = append(plain.Items, fhir.NewString(card))
		named.Items = append(named.Items, fhir.Object("name", "verifiableCredential", "valueString", card))
	}
	if slices.ContainsFunc(strings.Split(accept, ","), func(t string) bool { return fhir.MediaType(t) == cardFileType }) {
		return fhir.Response{Status: 200, ContentType: cardFileType, Body: fhir.Object("verifiableCredential", plain).JSON(),
			Header: map[string]string{"Content-Disposition": `attachment; filename="vaccinations.smart-health-card"`}}
	}
	if len(cards) == 0 {
		named = nil
	}
	return fhir.Response{Status: 200, Body: fhir.Object("resourceType", "Parameters", "parameter", named).JSON()}
}
