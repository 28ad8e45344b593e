package pointers

import (
	"errors"
	"slices"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Limits of one permission.
const (
	maxPermissionTypes = 200
	maxTypeBytes       = 200
)

// ErrBadPermission is returned for a permission that cannot be stored.
var ErrBadPermission = errors.New(
	"pointers: a permission needs an application and an organisation, and may have 200 types of 200 characters")

// Permission lists what one organisation may do through one application. Its Flags are values of KnownFlags.
type Permission service.PointerPermission

var permissionTable = txn.Table[Permission]{ID: record.PointerPermissions}

// PermissionKey returns the key of a permission.
func PermissionKey(application, organisation string) record.Key {
	return service.PointerGrant{Application: application, Organisation: organisation}.Key()
}

// Grant stores a permission, replacing any earlier one. A permission without types or flags allows nothing.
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

// narrowPermission intersects a restored permission with a later one, so that a restore undoes no revocation.
func narrowPermission(p, later Permission) (Permission, bool) {
	p.Types, p.Flags = service.Intersect(p.Types, later.Types), service.Intersect(p.Flags, later.Flags)
	return p, true
}

// Authorise adds the stored permission to the requester, and rejects a requester that has no permitted type. r must be
// a view of the control group. Every operation calls it, including reads and deletions.
func Authorise(r record.Reader, q Requester) (Requester, error) {
	p, _, err := permissionTable.Get(r, PermissionKey(q.Application, q.Organisation()))
	if err != nil {
		return Requester{}, err
	}
	for _, flag := range p.Flags {
		q.allow(flag)
	}
	q.Types = p.Types
	if q.AllTypes {
		q.Types = KnownTypes()
	}
	if len(q.Types) == 0 {
		return Requester{}, q.noPermissionError().needsGrant(q, "pointer types")
	}
	return q, nil
}
