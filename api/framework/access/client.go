package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Bounds of a registered application.
const (
	// MaxAPIKeyBytes is the maximum length of an API key.
	MaxAPIKeyBytes = 100
	maxNameBytes   = 200
	maxKeys        = 20
)

// ErrBadClient is wrapped by errors that reject an application's registration.
var ErrBadClient = errors.New("access: cannot register the application")

// Client is a registered application, with its signing keys and permissions.
type Client struct {
	APIKey string `json:"apiKey"`
	Name   string `json:"name,omitempty"`
	// Organisation is the ODS code of the application's owner.
	Organisation string `json:"organisation,omitempty"`
	// Privileged gives the application's own tokens the PrivilegedApplication mode.
	Privileged bool `json:"privileged,omitempty"`
	// CertificateBound binds each token to the client certificate that requested it (RFC 8705, section 3).
	CertificateBound bool `json:"certificateBound,omitempty"`
	// Attributes grants access to data that is hidden by default.
	Attributes Attributes `json:"attributes,omitempty"`
	// Scopes lists the scopes that the application's tokens may have.
	Scopes []string `json:"scopes,omitempty"`
	// Mailboxes lists the mailboxes that Scopes opens. Only [Client.WithScopes] adds to it.
	Mailboxes []string `json:"mailboxes,omitempty"`
	// Keys holds the public signing keys as JWKs, each with a unique kid. To rotate, add the new key before removing
	// the old.
	Keys []json.RawMessage `json:"keys,omitempty"`
	// KeysURL is the URL of the application's JSON Web Key Set. If it is set, Keys must be empty.
	KeysURL string `json:"keysUrl,omitempty"`
	// certificate is set by [Client.WithCertificate] for the current token request.
	certificate string
	// credential is set by [Client.WithKey] for the current token request.
	credential Credential
}

// Check returns an error if the application cannot be registered.
func (a Client) Check() error {
	reason := ""
	switch {
	case a.KeysURL != "" && len(a.Keys) > 0:
		reason = "it may have keys or the URL of a key set, but not both"
	case a.KeysURL != "" && !IsKeysURL(a.KeysURL):
		reason = fmt.Sprintf("the key set must be at an https URL of at most %d bytes", maxURLBytes)
	case a.APIKey == "" || len(a.APIKey) > MaxAPIKeyBytes:
		reason = fmt.Sprintf("the API key must have 1 to %d bytes", MaxAPIKeyBytes)
	case len(a.Name) > maxNameBytes || len(a.Organisation) > maxNameBytes:
		reason = fmt.Sprintf("the name and the organisation may have at most %d bytes each", maxNameBytes)
	case len(a.Keys) > maxKeys:
		reason = fmt.Sprintf("it may have at most %d keys", maxKeys)
	case len(a.Scopes) > maxListed:
		reason = fmt.Sprintf("it may have at most %d scopes", maxListed)
	case len(a.Attributes) > maxListed || !a.Attributes.known():
		reason = "the only attributes are " + string(ConfidentialRemovals) + " and " + string(SharingConsent)
	}
	if err := checkKeys(a.Keys, applicationAlgorithms()...); err != nil {
		return fmt.Errorf("%w: %w", ErrBadClient, err)
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrBadClient, reason)
}

// WithCertificate returns a copy of the application for a request made with the given client certificate hash. It fails if the
// application is certificate-bound and the hash is empty.
func (a Client) WithCertificate(certificate string) (Client, error) {
	if !a.CertificateBound {
		return a, nil
	}
	a.certificate = certificate
	if certificate == "" {
		return a, &TokenError{401, "invalid_client", "Missing client certificate - the tokens of your application are bound to one"}
	}
	return a, nil
}

// Grant returns the caller for a client credentials token. It omits the scopes that apply only to users.
func (a Client) Grant(now time.Time) Caller {
	c := Caller{
		Mode: Application, Application: a.APIKey, Organisation: a.Organisation, Attributes: a.Attributes,
		Certificate: a.certificate, Expires: now.Add(TokenLife),
		Mailboxes: a.Mailboxes, Revocable: true, Credential: a.credential,
	}
	if a.Privileged {
		c.Mode, c.Privileged = PrivilegedApplication, true
	}
	for _, scope := range a.Scopes {
		if !strings.HasPrefix(scope, scopeUser) && !strings.HasPrefix(scope, scopeAnyPatient) {
			c.Scopes = append(c.Scopes, scope)
		}
	}
	return c
}
