package recordview

import (
	"cmp"
	"compress/flate"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	qr "github.com/piglig/go-qr"
	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// quietZone is the width of the blank margin that a QR code needs, in modules.
const quietZone = 4

// certificate is a SMART Health Card, with the content that a verifier will see.
type certificate struct {
	Holder  web.Patient
	Expires string
	Doses   []certifiedDose
	// Path is the SVG path of the QR code, on a square of Size modules. It is empty if the card is too long for one.
	Path string
	Size int
}

type certifiedDose struct{ Date, Product, Lot string }

func issueCards(number string) web.Request {
	return web.Request{Method: http.MethodPost, Target: wholeRecordPath + number + "/$health-cards-issue",
		Header: map[string]string{"Content-Type": "application/fhir+json", "Accept": "application/smart-health-card"},
		Body:   `{"resourceType":"Parameters","parameter":[{"name":"credentialType","valueUri":"Immunization"}]}`}
}

func (v *view) showCertificates(w http.ResponseWriter, r *http.Request, cards web.Response) {
	body := struct {
		panel[certificate]
		Back web.Link
	}{panel[certificate]{Calls: []web.Response{cards}}, backToRecord(r)}
	for _, card := range web.Texts(cards.Get("verifiableCredential")) {
		body.Items = append(body.Items, readCertificate(card))
	}
	v.pages.Render(w, http.StatusOK, "certificates", v.page(r, "Vaccination certificates", findPath, body))
}

// readCertificate decodes a card that this node has just issued, so it neither verifies it nor expects an error.
func readCertificate(card string) certificate {
	_, rest, _ := strings.Cut(card, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, _ := io.ReadAll(flate.NewReader(base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(encoded))))
	resources := gjson.GetBytes(payload, "vc.credentialSubject.fhirBundle.entry.#.resource")
	c := certificate{Holder: web.Patient{Result: resources.Get("0")},
		Expires: time.Unix(gjson.GetBytes(payload, "exp").Int(), 0).UTC().Format(time.RFC3339)}
	for _, dose := range resources.Get(`#(resourceType=="Immunization")#`).Array() {
		c.Doses = append(c.Doses, certifiedDose{
			dose.Get("occurrenceDateTime").Str, dose.Get("vaccineCode.coding.0.code").Str, dose.Get("lotNumber").Str,
		})
	}
	if code, err := encodeCard(card); err == nil {
		c.Path, c.Size = darkModules(code), code.Size()+2*quietZone
	}
	return c
}

// encodeCard returns the QR code of a card. The standard requires two segments: "shc:/" as bytes, and then two digits for
// each character.
func encodeCard(card string) (*qr.QrCode, error) {
	var digits []byte
	for _, character := range card {
		digits = fmt.Appendf(digits, "%02d", character-'-')
	}
	scheme, badScheme := qr.MakeBytes([]byte("shc:/"))
	number, badNumber := qr.MakeNumeric(string(digits))
	if err := cmp.Or(badScheme, badNumber); err != nil {
		return nil, err
	}
	return qr.EncodeStandardSegments([]*qr.QrSegment{scheme, number}, qr.Low)
}

// darkModules returns an SVG path with a stroke along each horizontal run of dark modules.
func darkModules(code *qr.QrCode) string {
	var path []byte
	for y := range code.Size() {
		for x := 0; x < code.Size(); x++ {
			start := x
			for x < code.Size() && code.Module(x, y) {
				x++
			}
			if x > start {
				path = fmt.Appendf(path, "M%d %d.5h%d", start+quietZone, y+quietZone, x-start)
			}
		}
	}
	return string(path)
}
