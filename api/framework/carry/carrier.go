package carry

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/google/uuid"

	"vertebra/api/fhir"
)

// Identities describes the two identities of a patient.
type Identities struct {
	// FormerNumbers lists every NHS number that the patient had.
	FormerNumbers []fhir.Number
	// Former holds the Patient and RelatedPerson resources that describe the former identity, and any other JSON that
	// has former names, addresses or contact details under the keys name, address and telecom.
	Former []*fhir.Value
	// Number is the new NHS number, and Patient is its Patient resource.
	Number  fhir.Number
	Patient *fhir.Value
}

// Carrier rewrites records for one new identity. Its results depend only on its secret and its input, so work that is
// repeated after a crash produces the same keys and IDs, and can skip the copies that exist. It is not safe for
// concurrent use.
type Carrier struct {
	// To is the new NHS number.
	To fhir.Number
	// Now is the cluster's time.
	Now time.Time

	secret   []byte
	former   former
	patient  *fhir.Value
	withheld map[string]Withheld
}

// New returns a Carrier. The secret must be random, and the same for every attempt of one operation.
func New(secret []byte, ids Identities, now time.Time) *Carrier {
	return &Carrier{
		To: ids.Number, Now: now,
		secret: secret, former: newFormer(ids), patient: ids.Patient, withheld: map[string]Withheld{},
	}
}

// Hash derives bytes from a purpose and a former value. They cannot be linked to that value without the secret.
func (c *Carrier) Hash(purpose, value string) [sha256.Size]byte {
	mac := hmac.New(sha256.New, c.secret)
	fmt.Fprintf(mac, "%d:%s%s", len(purpose), purpose, value)
	return [sha256.Size]byte(mac.Sum(nil))
}

// Random returns a repeatable stream of random bytes, for a function that generates the ID of a copy.
func (c *Carrier) Random(purpose, formerID string) io.Reader {
	return rand.NewChaCha8(c.Hash(purpose, formerID))
}

// UUID returns the UUID that replaces a former ID or identifier. It ignores the letter case of the input.
func (c *Carrier) UUID(former string) string {
	b := c.Hash("uuid", strings.ToLower(former))
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return uuid.UUID(b[:16]).String()
}

// Text returns what replaces free text that is stored outside a FHIR resource: a notice, unless the text is empty.
func (c *Carrier) Text(element, text string) string {
	if text == "" {
		return ""
	}
	return c.withhold(element, fhir.NewString(text))
}

// Label returns a short structured text that is stored outside a FHIR resource, such as the name of a medicine. It
// returns a notice instead if the text mentions the former identity.
func (c *Carrier) Label(element, text string) string {
	if c.former.mentionedIn(text) {
		return c.Text(element, text)
	}
	return text
}
