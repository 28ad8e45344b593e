package prescribing

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"

	"vertebra/api/services/prescriptions"
)

// Path is the base path of the prescription service.
const (
	Path        = "/electronic-prescriptions/FHIR/R4"
	MessagePath = Path + "/$process-message"
	ReleasePath = Path + "/Task/$release"
	TaskPath    = Path + "/Task"
	VerifyPath  = Path + "/$verify-signature"
)

// idSystem is that of prescription ids in a query.
const idSystem = "https://fhir.nhs.uk/Id/prescription-order-number"

// Caller returns the gateway headers of a user who may prescribe and dispense.
func Caller() http.Header {
	return http.Header{
		"Content-Type": {"application/fhir+json"}, "Nhsd-Session-Urid": {"555254240100"},
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"bench"}, "Nhsd-Scopes": {"eps:prescribing eps:dispensing"},
	}
}

// Series is a deterministic sequence of prescriptions.
type Series struct {
	// Seed determines the ids.
	Seed uint64
	// Patients and Pharmacies are how many of them the prescriptions are spread over.
	Patients, Pharmacies int
}

// Prescription is a synthetic prescription.
type Prescription struct {
	// ID is the short form, Long the UUID, Items those of the two items.
	ID, Long string
	Items    [2]string
	// Number is the patient's NHS number: it is never to be printed.
	Number string
	// If set, Born is the patient's birth date, which a node compares with its record. Otherwise the order has only
	// placeholders, which contradict no patient.
	Born string
	// Pharmacy is the nominated one.
	Pharmacy string
	// Message is the id of the order.
	Message string
}

// At returns the prescription with the given index.
func (s Series) At(place int) Prescription {
	drawn := func(what string) [32]byte { return sha256.Sum256(fmt.Appendf(nil, "%s %d %d", what, s.Seed, place)) }
	id := drawn("id")
	key := strings.ToUpper(hex.EncodeToString(id[:3])) + "-A83008-" + strings.ToUpper(hex.EncodeToString(id[3:6]))[:5]
	return Prescription{
		ID:   key + string(prescriptions.CheckCharacter(key)),
		Long: uuidOf(drawn("long")), Items: [2]string{uuidOf(drawn("first")), uuidOf(drawn("second"))}, Message: uuidOf(drawn("order")),
		Number:   Number(int(binary.BigEndian.Uint32(id[8:])) % s.Patients),
		Pharmacy: Pharmacy(int(binary.BigEndian.Uint32(id[12:])) % s.Pharmacies),
	}
}

// Pharmacy returns the ODS code of a synthetic pharmacy.
func Pharmacy(place int) string { return fmt.Sprintf("VQ%03X", place) }

// Number returns an unissued NHS number, which is unique for each index below 500,000.
func Number(place int) string {
	for body := 999_000_000 + 2*place; ; body++ { // of two neighbours one has a check digit
		digits := fmt.Sprint(body)
		sum := 0
		for i := range 9 {
			sum += int(digits[i]-'0') * (10 - i)
		}
		if check := 11 - sum%11; check != 10 {
			return digits + fmt.Sprint(check%11)
		}
	}
}

func uuidOf(b [32]byte) string {
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return uuid.UUID(b[:16]).String()
}

// Order returns the signed order message.
func (p Prescription) Order(s *Signer, now time.Time) ([]byte, error) {
	return s.Sign(fill(orderTemplate, p, p.Message, "", p.Pharmacy, now), now)
}

// Release returns a request to release the prescription by id.
func (p Prescription) Release(message, pharmacy string) []byte {
	return fill(releaseTemplate, p, message, "", pharmacy, time.Time{})
}

// Notification returns a dispense notification for both items.
func (p Prescription) Notification(message, release, pharmacy string, now time.Time) []byte {
	return fill(notificationTemplate, p, message, release, pharmacy, now)
}

// Return builds the message by which a pharmacy returns the prescription.
func (p Prescription) Return(message, release, pharmacy string, now time.Time) []byte {
	return fill(returnTemplate, p, message, release, pharmacy, now)
}

// Tracker is the query for the prescription's Task.
func (p Prescription) Tracker() string {
	return TaskPath + "?focus:identifier=" + idSystem + "%7C" + strings.ReplaceAll(p.ID, "+", "%2B")
}

// Collect returns a request to release the prescriptions nominated to a pharmacy.
func Collect(message, pharmacy string) []byte {
	return fill(collectTemplate, Prescription{}, message, "", pharmacy, time.Time{})
}

func fill(template string, p Prescription, message, release, pharmacy string, now time.Time) []byte {
	return []byte(strings.NewReplacer(
		"{{message}}", message, "{{id}}", p.ID, "{{long}}", p.Long, "{{item1}}", p.Items[0], "{{item2}}", p.Items[1],
		"{{number}}", p.Number, "{{born}}", cmp.Or(p.Born, "1948-01-01"), "{{pharmacy}}", pharmacy, "{{release}}", release,
		"{{now}}", now.UTC().Format(time.RFC3339), "{{today}}", now.UTC().Format(time.DateOnly),
	).Replace(template))
}
