package service

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// PointerAPIs returns the API names that a token's scope may use for the record locator.
func PointerAPIs() []string { return []string{"record-locator", "national-record-locator"} }

// AllPointerTypes is the flag of a PointerPermission that permits every type.
const AllPointerTypes = "allow-all-pointer-types"

// PointerPermission lists the pointers that one organisation may use through one application. It is stored in the
// control group, so every node has a copy.
type PointerPermission struct {
	Application string `json:"appId"`
	// Organisation is ODS or ODS.EXT.
	Organisation string `json:"odsCode"`
	// Types are the permitted types, system|code.
	Types []string `json:"pointerTypes"`
	// Flags add to the flags that a trusted gateway sends.
	Flags []string `json:"permissions,omitempty"`
}

// PointerGrant is the right to pointers that an application needs for an organisation. Without a Type, any will do.
type PointerGrant struct {
	Application  string `json:"app"`
	Organisation string `json:"ods"`
	Type         string `json:"type,omitempty"`
}

// Key returns the key of the PointerPermission that may give the right. It is a hash, because an application's ID can be
// long.
func (g PointerGrant) Key() record.Key {
	sum := sha256.Sum256([]byte(g.Application + "\x00" + g.Organisation))
	return record.Key{Table: record.PointerPermissions,
		Subject: record.Subject(record.ControlPrefix + "pointers/" + hex.EncodeToString(sum[:]))}
}

// IsGivenBy reports whether the record at Key, which is zero if it is absent, gives the right.
func (g PointerGrant) IsGivenBy(rec record.Record) (bool, error) {
	if rec.Version == 0 {
		return false, nil
	}
	p, err := txn.DecodeJSON[PointerPermission](rec)
	if err != nil {
		return false, err
	}
	if slices.Contains(p.Flags, AllPointerTypes) {
		return true, nil
	}
	if g.Type == "" {
		return len(p.Types) > 0, nil
	}
	return slices.Contains(p.Types, g.Type), nil
}
