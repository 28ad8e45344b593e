package mailboxes

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// Authorization is the parsed signature of a request:
//
//	NHSMESH mailbox:nonce:count:yyyyMMddHHmm:hex(HMAC-SHA256(shared key, "mailbox:nonce:count:password:yyyyMMddHHmm"))
//
// Each combination of nonce and count is valid for one request.
type Authorization struct {
	Mailbox, Nonce, Count string
	// stamp is the client's timestamp, and sum is the HMAC.
	stamp string
	sum   []byte
}

// The syntax of the Authorization header.
const (
	authScheme  = "NHSMESH "
	stampLayout = "200601021504"
	maxNonce    = 100
	maxCount    = 10
)

// authWindow is how far a client's clock may be from the cluster's.
const authWindow = 2 * time.Hour

// ParseAuthorization parses an Authorization header, and reports whether it is well formed.
func ParseAuthorization(header string) (a Authorization, ok bool) {
	fields, ok := strings.CutPrefix(header, authScheme)
	if !ok {
		return Authorization{}, false
	}
	parts := strings.Split(strings.TrimSpace(fields), ":")
	if len(parts) != 5 {
		return Authorization{}, false
	}
	sum, err := hex.DecodeString(parts[4])
	if err != nil || len(sum) != sha256.Size {
		return Authorization{}, false
	}
	a = Authorization{Mailbox: parts[0], Nonce: parts[1], Count: parts[2], stamp: parts[3], sum: sum}
	isCount := a.Count != "" && len(a.Count) <= maxCount && strings.Trim(a.Count, "0123456789") == ""
	isNonce := a.Nonce != "" && len(a.Nonce) <= maxNonce && !strings.ContainsFunc(a.Nonce, func(r rune) bool { return r <= ' ' || r > '~' })
	return a, isID(a.Mailbox) && isNonce && isCount && len(a.stamp) == len(stampLayout)
}

// Sign returns the Authorization header for a request from a mailbox.
func Sign(m Mailbox, nonce, count string, now time.Time) string {
	stamp := now.UTC().Format(stampLayout)
	sum := hex.EncodeToString(m.sum(nonce, count, stamp))
	return authScheme + strings.Join([]string{m.ID, nonce, count, stamp, sum}, ":")
}

func (m Mailbox) sum(nonce, count, stamp string) []byte {
	mac := hmac.New(sha256.New, []byte(m.SharedKey))
	mac.Write([]byte(strings.Join([]string{m.ID, nonce, count, m.Password, stamp}, ":")))
	return mac.Sum(nil)
}

// Verify checks the signature and the timestamp. UseNonce checks for replays.
func (a Authorization) Verify(m Mailbox, now time.Time) error {
	stamp, err := time.ParseInLocation(stampLayout, a.stamp, time.UTC)
	signed := hmac.Equal(a.sum, m.sum(a.Nonce, a.Count, a.stamp))
	if err != nil || !signed || a.Mailbox != m.ID || now.Sub(stamp).Abs() > authWindow {
		return Forbidden()
	}
	return nil
}
