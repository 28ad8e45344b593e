package recordview

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"path"
	"strings"
	"time"

	"vertebra/api/web"
)

const (
	cookieName = "vertebra-session"
	// sealedBlock is the padding unit of encrypted text, so that a URL's length reveals little.
	sealedBlock = 32
	// sessionTimeout limits one call of Sessions.
	sessionTimeout = 5 * time.Second
	// alivePath responds with 204 for as long as the session that sealed its URL lasts.
	alivePath = "/records/alive/"
)

// Sessions stores the sessions of all nodes. It must be safe for concurrent use.
type Sessions interface {
	Put(ctx context.Context, id string, content []byte) error
	// Get returns nil for a session that has ended.
	Get(ctx context.Context, id string) ([]byte, error)
	Delete(ctx context.Context, id string) error
}

// session is a user's sign-in. The cookie holds only its key. The cluster holds the rest, encrypted with that key, so
// neither yields the token without the other, and a sign-out makes every copy of the cookie useless.
type session struct {
	Token string `json:"token"`
	// If set, OfficeToken replaces Token on the back office's pages, so that one browser can be both users of a sandbox.
	OfficeToken string `json:"officeToken,omitempty"`
	// Key encrypts the session and the data in URLs. It is zero until the session begins.
	Key [16]byte `json:"-"`
	// Role is the id of the role that the user acts in, and Organisation the code of its organisation.
	Role         string `json:"role,omitempty"`
	Organisation string `json:"organisation,omitempty"`
	// Undecided is set until a user with several roles has chosen one.
	Undecided bool `json:"undecided,omitempty"`
	// If set, Expires is when the token expires, on the cluster's clock.
	Expires time.Time `json:"expires,omitzero"`
	// User is the user's display name. It is never an NHS number.
	User string `json:"user"`
	// Patient is set for a patient's token.
	Patient bool `json:"patient,omitempty"`
	// If set, BackOffice adds the back office's pages to the navigation.
	BackOffice bool `json:"backOffice,omitempty"`
}

func (s session) id() string {
	sum := sha256.Sum256(s.Key[:])
	return hex.EncodeToString(sum[:])
}

type sessionKey struct{}

// sessionOf returns the session that withSession has found.
func sessionOf(r *http.Request) (s session, ok bool) {
	s, ok = r.Context().Value(sessionKey{}).(session)
	return s, ok
}

// withSession adds the cookie's session to each request. If that cannot be read, the pages that need none still work.
func (v *view) withSession(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch s, err := v.loadSession(r); {
		case err != nil && strings.HasPrefix(r.URL.Path, findPath):
			v.sessionsFailed(w, r, "Your session could not be checked")
			return
		case s.Undecided && needsRole(r.URL.Path):
			http.Redirect(w, r, signInPath, http.StatusSeeOther)
			return
		case s.Token != "":
			r = r.WithContext(context.WithValue(r.Context(), sessionKey{}, s))
		}
		next.ServeHTTP(w, r)
	})
}

// needsRole reports whether a path is that of a page which calls the API as the user.
func needsRole(path string) bool {
	return strings.HasPrefix(path, findPath) && path != signInPath && path != signOutPath
}

// loadSession returns the cookie's session, or the zero value if it has none.
func (v *view) loadSession(r *http.Request) (s session, err error) {
	cookie, missing := r.Cookie(cookieName)
	if missing != nil {
		return session{}, nil
	}
	key, malformed := base64.RawURLEncoding.DecodeString(cookie.Value)
	if malformed != nil || len(key) != len(s.Key) {
		return session{}, nil
	}
	copy(s.Key[:], key)
	ctx, cancel := context.WithTimeout(r.Context(), sessionTimeout)
	defer cancel()
	sealed, err := v.Sessions.Get(ctx, s.id())
	if err != nil {
		return session{}, err
	}
	text, ended := s.cipher().Open(nil, nil, sealed, []byte(cookieName))
	if ended != nil {
		return session{}, nil
	}
	err = json.Unmarshal(text, &s)
	return s, err
}

func (v *view) sessionsFailed(w http.ResponseWriter, r *http.Request, heading string) {
	v.notice(w, r, http.StatusServiceUnavailable, web.Notice{Heading: heading,
		Text: "The cluster is not responding just now. Try again in a moment."})
}

// begin stores a session, and sets a cookie that lasts until the browser closes. A session without a key gets a new one,
// and ends the browser's former session. On failure begin writes an error page.
func (v *view) begin(w http.ResponseWriter, r *http.Request, s *session) bool {
	ctx, cancel := context.WithTimeout(r.Context(), sessionTimeout)
	defer cancel()
	if s.Key == [len(s.Key)]byte{} {
		_, _ = rand.Read(s.Key[:]) // never fails
	}
	text, _ := json.Marshal(s) // strings, booleans and a time that the API has sent
	err := v.Sessions.Put(ctx, s.id(), s.cipher().Seal(nil, nil, text, []byte(cookieName)))
	if former, ok := sessionOf(r); err == nil && ok && former.Key != s.Key {
		err = v.Sessions.Delete(ctx, former.id())
	}
	if err != nil {
		v.sessionsFailed(w, r, "You could not be signed in")
		return false
	}
	setCookie(w, r, base64.RawURLEncoding.EncodeToString(s.Key[:]), 0)
	return true
}

// endSession ends the session on every node, which invalidates its URLs, and redirects to next.
func (v *view) endSession(w http.ResponseWriter, r *http.Request, next string) {
	ctx, cancel := context.WithTimeout(web.Detached(r).Context(), sessionTimeout)
	defer cancel()
	if s, ok := sessionOf(r); ok && v.Sessions.Delete(ctx, s.id()) != nil {
		v.sessionsFailed(w, r, "You are still signed in")
		return
	}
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
