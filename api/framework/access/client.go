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
	// MaxAPIKeyBytes is as long as an API key may be.
	MaxAPIKeyBytes = 100
	maxNameBytes   = 200
	maxKeys        = 20
)

// ErrBadClient is returned for an application that cannot be registered. What it
// wraps says why.
var ErrBadClient = errors.New("access: no such application can be registered")

// Client is a registered application: who signs with which keys, and what its
// tokens are for.
type Client struct {
	APIKey string `json:"apiKey"`
	Name   string `json:"name,omitempty"`
	// Organisation is the ODS code of whose application it is.
	Organisation string `json:"organisation,omitempty"`
	// Privileged: its tokens are those of a privileged application.
	Privileged bool `json:"privileged,omitempty"`
	// CertificateBound: its tokens are good only over the client certificate that they were
	// asked for with (RFC 8705, section 3).
	CertificateBound bool `json:"certificateBound,omitempty"`
	// Attributes are what its callers are told beyond what others are.
	Attributes Attributes `json:"attributes,omitempty"`
	// Scopes are what its tokens may be used for.
	Scopes []string `json:"scopes,omitempty"`
	// Keys are the JSON Web Keys that it signs with. Each has a kid of its own: a new one is
	// added before the old one is removed.
	Keys []json.RawMessage `json:"keys,omitempty"`
	// KeysURL is where the application publishes its keys, as a JSON Web Key Set. With it
	// there are no Keys.
	KeysURL string `json:"keysUrl,omitempty"`
	// certificate is what Over was told, for the tokens of one request.
	certificate string
}

// Check returns an error if the application cannot be registered.
func (a Client) Check() error {
	reason := ""
	switch {
	case a.KeysURL != "" && (len(a.Keys) > 0 || !IsKeysURL(a.KeysURL)):
		reason = "keys are given or are at an https URL, not both"
	case a.APIKey == "" || len(a.APIKey) > MaxAPIKeyBytes || len(a.Name) > maxNameBytes || len(a.Organisation) > maxNameBytes:
		reason = "apiKey is required, and texts are short"
	case len(a.Keys) > maxKeys || len(a.Scopes) > maxListed:
		reason = "too many keys or scopes"
	case len(a.Attributes) > maxListed || !a.Attributes.known():
		reason = "attributes are " + string(ConfidentialRemovals) + " and " + string(SharingConsent)
	}
	if err := checkKeys(a.Keys, applicationAlgorithms()...); err != nil {
		return fmt.Errorf("%w: %w", ErrBadClient, err)
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrBadClient, reason)
}

// Over is the application in a request that came over a connection with that client
// certificate, named by its hash; empty for none. One that is bound to its certificates gets
// no token without.
func (a Client) Over(certificate string) (Client, error) {
	if !a.CertificateBound {
		return a, nil
	}
	if a.certificate = certificate; certificate == "" {
		return a, &TokenRefusal{401, "invalid_client", "Missing client certificate - the tokens of your application are bound to one"}
	}
	return a, nil
}

// Grant is the caller whom a token for the application alone stands for, until it ends.
// What the application may do for users only (userScope) is not in it.
func (a Client) Grant(now time.Time) Caller {
	c := Caller{
		Mode: Application, Application: a.APIKey, Organisation: a.Organisation, Attributes: a.Attributes,
		Certificate: a.certificate, Expires: now.Add(TokenLife),
	}
	if a.Privileged {
		c.Mode, c.Privileged = PrivilegedApplication, true
	}
	for _, scope := range a.Scopes {
		if !strings.HasPrefix(scope, scopeUser) && !strings.HasPrefix(scope, scopeAnyPatient) { // those are for what it does for a user
			c.Scopes = append(c.Scopes, scope)
		}
	}
	return c
}
