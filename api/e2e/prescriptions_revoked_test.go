package e2e

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/trust/trusttest"
	"vertebra/api/services/prescriptions/message"
)

// cardRig verifies the signatures of orders.
type cardRig struct {
	*personaRig
	key  *rsa.PrivateKey
	ca   *trusttest.Holder
	node trusttest.Node
	// cards holds the card that has signed each order.
	cards map[int]*trusttest.Holder
}

// replaceCA makes the node trust only a new CA.
func (r *cardRig) replaceCA() {
	r.ca = trusttest.Form{Name: rand.Text(), IsCA: true, To: testDate().AddDate(1, 0, 0)}.IssuedBy(nil)
	r.publish()
}

// publish gives the node a CRL.
func (r *cardRig) publish(entries ...trusttest.Entry) {
	list := trusttest.List{Issued: testDate(), Entries: entries}
	if err := r.node.Install([]*trusttest.Holder{r.ca}, list.SignedBy(r.ca)); err != nil {
		r.Fatal(err)
	}
}

// revoke revokes the card of an order from a time.
func (r *cardRig) revoke(serial int, since time.Time) {
	r.publish(trusttest.Entry{Of: r.cards[serial], At: since})
}

func newCardRig(t *testing.T) *cardRig {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	r := &cardRig{key: key, cards: map[int]*trusttest.Holder{}}
	r.personaRig = newPersonaRig(t, nil, "user:prescriber", "user:prescriber:B86016", "user:dispenser", "app:dispensing")
	r.edge = newEdge(t, api.Config{
		Cluster: r.cluster, Access: access.Sandbox{Tokens: r.tokens}, Links: func() string { return "https://spine.example" },
		Signatures: message.Signatures{Verified: true, Authorities: &r.node},
	})
	r.served = r.handler(t)
	r.replaceCA()
	return r
}

// order sends an order that a new card has signed, and returns it. serial identifies both.
func (r *cardRig) order(serial int, number string) string {
	r.Helper()
	r.cards[serial] = trusttest.Form{Name: "card", To: testDate().AddDate(1, 0, 0), Key: r.key}.IssuedBy(r.ca)
	body := strings.ReplaceAll(r.message(serial, "order.json"), prescribed, number)
	prepared := r.call("user:prescriber", "POST", eps+"/$prepare", body).is(200)
	info, _ := base64.StdEncoding.DecodeString(prepared.get("parameter.0.valueString"))
	sum := sha256.Sum256(info)
	value, err := rsa.SignPKCS1v15(nil, r.key, crypto.SHA256, sum[:])
	if err != nil {
		r.Fatal(err)
	}
	encode := base64.StdEncoding.EncodeToString
	signature := fmt.Appendf(nil, `<Signature>%s<SignatureValue>%s</SignatureValue><KeyInfo><X509Data><X509Certificate>%s`+
		`</X509Certificate></X509Data></KeyInfo></Signature>`, info, encode(value), encode(r.cards[serial].Raw))
	body = strings.Replace(body, `"c2lnbmF0dXJl"`, strconv.Quote(encode(signature)), 1)
	r.call("user:prescriber", "POST", eps+"/$process-message", body).is(200)
	return body
}

func (r *cardRig) message(serial int, name string) string {
	return strings.ReplaceAll(prescriptionMessage(r.T, name), "E725A8-A83008-E4287S", prescriptionID(serial))
}

// revokedOrders follows the pages of the practice's list, and returns the IDs of its prescriptions in sorted order.
func (r *cardRig) revokedOrders(persona, query string) (ids []string) {
	r.Helper()
	for url := eps + "/Task?signature=revoked" + query; url != ""; {
		page := r.call(persona, "GET", url, "").is(200)
		for i := 0; page.get(fmt.Sprint("entry.", i)) != ""; i++ {
			ids = append(ids, page.get(fmt.Sprint("entry.", i, ".resource.focus.identifier.value")))
		}
		url = page.get(`link.#(relation=="next").url`)
	}
	slices.Sort(ids)
	return ids
}

func TestEveryReleaseChecksTheCurrentCRLs(t *testing.T) {
	t.Parallel()
	r, arrived := newCardRig(t), testDate()
	r.put(t, patientWithLocation(self, "R", "Quincey"))
	cases := []struct {
		name, patient string
		revoked       time.Time
		fails         bool
	}{
		{"a sound card", prescribed, time.Time{}, false},
		{"a sound card, for a restricted patient", self, time.Time{}, false},
		{"a prescriber who has left since", prescribed, arrived.Add(time.Second), false},
		{"revoked on arrival", prescribed, arrived, true},
		{"revoked between the signature's date and the arrival", prescribed, arrived.Add(-time.Minute), true},
		{"compromised", prescribed, time.Unix(0, 0), true},
		{"compromised, for a restricted patient", self, time.Unix(0, 0), true},
	}
	var orders, failing []string
	for i, c := range cases {
		orders = append(orders, r.order(i+1, c.patient))
		if !c.revoked.IsZero() {
			r.revoke(i+1, c.revoked)
		}
		if c.fails {
			failing = append(failing, prescriptionID(i+1))
		}
	}
	r.cluster.Time = arrived.Add(time.Hour)
	for i, c := range cases {
		verified := r.call("user:dispenser", "POST", eps+"/$verify-signature", orders[i]).is(200).Body.String()
		if strings.Contains(verified, "Certificate is revoked") != c.fails {
			t.Errorf("%s: %s", c.name, verified)
		}
	}
	slices.Sort(failing)
	for _, query := range []string{"", "&_count=1", "&_count=2&requester:identifier=a83008"} {
		if got := r.revokedOrders("user:prescriber", query); !slices.Equal(got, failing) {
			t.Errorf("%q lists %v, want %v", query, got, failing)
		}
	}
	r.call("user:prescriber:B86016", "GET", eps+"/Task?signature=revoked&requester:identifier=A83008", "").is(403)
	if got := r.revokedOrders("user:prescriber:B86016", ""); got != nil {
		t.Errorf("another practice finds %v", got)
	}

	r.replaceCA()
	for i, c := range cases {
		release := strings.ReplaceAll(r.message(i+1, "release.json"), `"VNE51"`, `"VNFKT"`)
		released := r.call("user:dispenser", "POST", eps+"/Task/$release", release).is(200)
		if failed := released.get("parameter.1.resource.total") == "1"; failed != c.fails {
			t.Errorf("%s: the release fails: %v", c.name, failed)
		}
	}

	// A pharmacy that already holds an order can report its supply, which takes it off the list.
	r.order(20, prescribed)
	r.call("user:dispenser", "POST", eps+"/Task/$release", r.message(20, "release.json")).is(200)
	r.revoke(20, time.Unix(0, 0))
	if got := r.revokedOrders("user:prescriber", ""); !slices.Equal(got, append(failing, prescriptionID(20))) {
		t.Errorf("with the pharmacy, the list has %v", got)
	}
	supply := strings.Replace(r.message(20, "dispense.json"), `"0003"`, `"0006"`, 2) // the statuses of the prescription
	supply = strings.Replace(supply, `"0003"`, `"0001"`, 1)                          // that of its second item
	r.call("user:dispenser", "POST", eps+"/$process-message", supply).is(200)
	if got := r.revokedOrders("user:prescriber", ""); !slices.Equal(got, failing) {
		t.Errorf("after the supply, the list has %v", got)
	}
}

func TestUnattendedRelease(t *testing.T) {
	t.Parallel()
	for _, base := range []string{prescriptionBase, "/fhir-prescribing/FHIR/R4", "/fhir-dispensing/FHIR/R4"} {
		r, url := newPersonaRig(t, nil, "user:prescriber", "user:dispenser", "app:dispensing"), base+"/Task/$release-unattended"
		r.call("user:prescriber", "POST", base+"/$process-message", prescriptionMessage(t, "order.json")).is(200)
		attended := withJSON(prescriptionMessage(t, "release.json"), "parameter.0", "")
		unattended := strings.Replace(attended, `"agent"`, `"other"`, 1)
		r.call("user:dispenser", "POST", url, attended).is(403)
		r.call("app:dispensing", "POST", url, attended).is(400)
		for range 2 { // the second is a retry
			r.call("app:dispensing", "POST", url, unattended, "X-Request-ID", absentID).is(200, "parameter.0.resource.total", "1")
		}
		r.call("app:dispensing", "POST", url, unattended).is(200, "issue.0.details.coding.0.code", "NO_MORE_PRESCRIPTIONS")
	}
}
