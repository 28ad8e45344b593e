package access

import (
	"encoding/json"
	"slices"
)

// ClientChange is what an operator changes of a registered application; what is nil
// stays as it is.
type ClientChange struct {
	APIKey       string    `json:"apiKey"`
	Name         *string   `json:"name,omitempty"`
	Organisation *string   `json:"organisation,omitempty"`
	Privileged   *bool     `json:"privileged,omitempty"`
	Scopes       *[]string `json:"scopes,omitempty"`
	// Attributes are Client's, all of them.
	Attributes *Attributes `json:"attributes,omitempty"`
	// CertificateBound is Client's.
	CertificateBound *bool `json:"certificateBound,omitempty"`
	// KeysURL is where the application publishes its keys; empty for nowhere.
	KeysURL *string `json:"keysUrl,omitempty"`
	// RemoveKeys are the kids of keys that no longer sign. A kid that is not there is no
	// error: it does not sign.
	RemoveKeys []string `json:"removeKeys,omitempty"`
	// AddKeys are JSON Web Keys that sign as well; one with a kid that is there replaces it.
	AddKeys []json.RawMessage `json:"addKeys,omitempty"`
}

// Changed returns the application with the change applied. On the zero Client it creates an application. Its error wraps
// ErrBadClient.
func (a Client) Changed(c ClientChange) (Client, error) {
	a.APIKey = c.APIKey
	if c.Name != nil {
		a.Name = *c.Name
	}
	if c.Organisation != nil {
		a.Organisation = *c.Organisation
	}
	if c.Privileged != nil {
		a.Privileged = *c.Privileged
	}
	if c.CertificateBound != nil {
		a.CertificateBound = *c.CertificateBound
	}
	if c.Scopes != nil {
		a.Scopes = *c.Scopes
	}
	if c.Attributes != nil {
		a.Attributes = *c.Attributes
	}
	if c.KeysURL != nil {
		a.KeysURL = *c.KeysURL
	}
	gone := slices.Clone(c.RemoveKeys)
	for _, key := range c.AddKeys {
		if k, err := parseKey(key, applicationAlgorithms()...); err == nil { // Check says what is wrong with the others
			gone = append(gone, k.KeyID)
		}
	}
	a.Keys = slices.DeleteFunc(slices.Clone(a.Keys), func(key json.RawMessage) bool {
		k, err := parseKey(key, applicationAlgorithms()...)
		return err != nil || slices.Contains(gone, k.KeyID)
	})
	a.Keys = append(a.Keys, c.AddKeys...)
	return a, a.Check()
}
