package pointers

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Bounds of one permission.
const (
	maxPermissionTypes = 200
	maxTypeBytes       = 200
)

// ErrBadPermission is returned for a permission that cannot be stored.
var ErrBadPermission = errors.New("pointers: appId and odsCode are required, with at most 200 types of 200 characters")

// Permission is what one organisation may do through one application. It is a
// record of the control group, so that every node has it.
type Permission struct {
	Application string `json:"appId"`
	// Organisation is ODS or ODS.EXT.
	Organisation string `json:"odsCode"`
	// Types are the permitted types, system|code.
	Types []string `json:"pointerTypes"`
	// Flags are those of contract 2.3. They are added to what a trusted gateway says.
	Flags []string `json:"permissions,omitempty"`
}

var permissionTable = txn.Table[Permission]{ID: record.PointerPermissions}

// PermissionKey names the record of an application's and an organisation's
// permission. Both are hashed: the application's id may be long.
func PermissionKey(application, organisation string) record.Key {
	sum := sha256.Sum256([]byte(application + "\x00" + organisation))
	return record.Key{Table: record.PointerPermissions,
		Subject: record.Subject(record.ControlPrefix + "pointers/" + hex.EncodeToString(sum[:]))}
}

// Grant decides that the permission is as given; without types and flags the
// organisation may nothing.
func Grant(tx *txn.Tx, p Permission) error {
	if err := p.validate(); err != nil {
		return err
	}
	permissionTable.Put(tx, PermissionKey(p.Application, p.Organisation), p)
	return nil
}

func (p Permission) validate() error {
	long := func(s string) bool { return len(s) > maxTypeBytes }
	if p.Application == "" || p.Organisation == "" || max(len(p.Types), len(p.Flags)) > maxPermissionTypes ||
		slices.ContainsFunc(p.Types, long) || slices.ContainsFunc(p.Flags, long) {
		return ErrBadPermission
	}
	return nil
}

// narrowPermission is what a permission allowed both before and later.
func narrowPermission(p, later Permission) (Permission, bool) {
	p.Types, p.Flags = service.InBoth(p.Types, later.Types), service.InBoth(p.Flags, later.Flags)
	return p, true
}

// Permitted returns the requester with what it may do, or the refusal of one that
// may do nothing. r is a view of the permission's shard, PermissionKey's.
//
// All operations ask, reading and deleting included (contract 2.3).
func Permitted(r record.Reader, q Requester) (Requester, error) {
	p, _, err := permissionTable.Get(r, PermissionKey(q.Application, q.Organisation()))
	if err != nil {
		return Requester{}, err
	}
	for _, flag := range p.Flags {
		q.allow(flag)
	}
	if q.Types = p.Types; q.AllTypes {
		q.Types = KnownTypes()
	}
	if len(q.Types) == 0 {
		return Requester{}, q.mayNothing()
	}
	return q, nil
}
