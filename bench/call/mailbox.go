package call

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"

	"github.com/google/uuid"
)

// Mailbox is a mailbox with the secrets of its owner.
type Mailbox struct{ ID, Password, Key string }

// AuthHeader returns the signed headers for one request by the mailbox's owner.
func (m Mailbox) AuthHeader() http.Header {
	nonce, stamp := uuid.NewString(), time.Now().UTC().Format("200601021504")
	mac := hmac.New(sha256.New, []byte(m.Key))
	fmt.Fprintf(mac, "%s:%s:1:%s:%s", m.ID, nonce, m.Password, stamp)
	return http.Header{
		"Authorization": {fmt.Sprintf("NHSMESH %s:%s:1:%s:%x", m.ID, nonce, stamp, mac.Sum(nil))}, "Accept": {"application/vnd.mesh.v2+json"},
	}
}
