package recordview

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"path"
	"strings"

	"vertebra/api/web"
)

const (
	cookieName = "vertebra-session"
	// sealedBlock is the padding unit of encrypted text, so that a URL's length reveals little.
	sealedBlock = 32
)

// session is the content of the cookie. It is not signed: the API checks the token, role and organisation in each call, and a
// user who changes the rest misleads only their own browser.
type session struct {
	Token string `json:"token"`
	// Key encrypts the data in URLs.
	Key [16]byte `json:"key"`
	// Role is the id of the role that the user acts in, and Organisation the code of its organisation.
	Role         string `json:"role,omitempty"`
	Organisation string `json:"organisation,omitempty"`
	// User is the user's display name. It is never an NHS number.
	User string `json:"user"`
	// Patient is set for a patient's token.
	Patient bool `json:"patient,omitempty"`
	// If set, BackOffice adds the back office's pages to the navigation.
	BackOffice bool `json:"backOffice,omitempty"`
}

func sessionOf(r *http.Request) (s session, ok bool) {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return session{}, false
	}
	text, err := base64.RawURLEncoding.DecodeString(cookie.Value)
	if err != nil || json.Unmarshal(text, &s) != nil || s.Token == "" {
		return session{}, false
	}
	return s, true
}

// begin generates the session's key and sets a cookie that lasts until the browser closes.
func (s *session) begin(w http.ResponseWriter, r *http.Request) {
	_, _ = rand.Read(s.Key[:]) // never fails
	text, _ := json.Marshal(s) // strings and numbers
	setCookie(w, r, base64.RawURLEncoding.EncodeToString(text), 0)
}

// endSession deletes the cookie, which invalidates the session's URLs, and redirects to next.
func endSession(w http.ResponseWriter, r *http.Request, next string) {
	setCookie(w, r, "", -1)
	http.Redirect(w, r, next, http.StatusSeeOther)
}

func setCookie(w http.ResponseWriter, r *http.Request, value string, maxAge int) {
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: value, Path: "/", MaxAge: maxAge,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: strings.HasPrefix(web.Origin(r), "https:")})
}

func (s session) cipher() cipher.AEAD {
	block, _ := aes.NewCipher(s.Key[:]) // fails only for a key of another length
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// seal returns page with the encrypted text appended. The page's path is authenticated too.
func (s session) seal(page, text string) string {
	padded := append([]byte(text), make([]byte, sealedBlock-len(text)%sealedBlock)...)
	return page + base64.RawURLEncoding.EncodeToString(s.cipher().Seal(nil, nil, padded, []byte(page)))
}

// open is the inverse of seal.
func (s session) open(url string) (text string, ok bool) {
	page, encoded := path.Split(url)
	sealed, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || s.Token == "" {
		return "", false
	}
	padded, err := s.cipher().Open(nil, nil, sealed, []byte(page))
	return string(bytes.TrimRight(padded, "\x00")), err == nil
}
