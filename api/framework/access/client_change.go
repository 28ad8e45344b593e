package access

import (
	"encoding/json"
	"slices"
)

// ClientChange is a partial update of a [Client]. Nil fields are left unchanged.
type ClientChange struct {
	APIKey       string    `json:"apiKey"`
	Name         *string   `json:"name,omitempty"`
	Organisation *string   `json:"organisation,omitempty"`
	Privileged   *bool     `json:"privileged,omitempty"`
	Scopes       *[]string `json:"scopes,omitempty"`
	// Attributes replaces the whole set.
	Attributes       *Attributes `json:"attributes,omitempty"`
	CertificateBound *bool       `json:"certificateBound,omitempty"`
	// KeysURL replaces the JWKS URL. An empty string removes it.
	KeysURL *string `json:"keysUrl,omitempty"`
	// RemoveKeys lists the kids of the keys to remove. Unknown kids are ignored.
	RemoveKeys []string `json:"removeKeys,omitempty"`
	// AddKeys lists JWKs to add. Each replaces any existing key with the same kid.
	AddKeys []json.RawMessage `json:"addKeys,omitempty"`
}

// Apply returns the application with the change applied. On the zero Client it creates an application. Its error wraps
// ErrBadClient.
func (a Client) Apply(c ClientChange) (Client, error) {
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
		a = a.WithScopes(*c.Scopes)
	}
	if c.Attributes != nil {
		a.Attributes = *c.Attributes
	}
	if c.KeysURL != nil {
		a.KeysURL = *c.KeysURL
	}
	gone := slices.Clone(c.RemoveKeys)
	for _, key := range c.AddKeys {
		if k, err := parseKey(key, applicationAlgorithms()...); err == nil { // Check reports invalid keys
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
