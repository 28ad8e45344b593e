package pointers

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Bounds of one permission.
const (
	maxPermissionTypes = 200
	maxTypeBytes       = 200
)

// ErrCorruptPermission is returned for a stored permission that Grant did not write.
var ErrCorruptPermission = errors.New("pointers: corrupt permission")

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

// PermissionKey names the record of an application's and an organisation's
// permission. Both are hashed: the application's id may be long.
func PermissionKey(application, organisation string) record.Key {
	sum := sha256.Sum256([]byte(application + "\x00" + organisation))
	return record.Key{Table: record.PointerPermissions,
		Subject: record.Subject(record.ControlPrefix + "pointers/" + hex.EncodeToString(sum[:]))}
}

// Grant decides that the permission is as given; without types and flags the
// organisation may nothing.
func Grant(r record.Reader, p Permission) (fhir.Decision, error) {
	long := func(s string) bool { return len(s) > maxTypeBytes }
	if p.Application == "" || p.Organisation == "" || len(p.Types) > maxPermissionTypes || len(p.Flags) > maxPermissionTypes ||
		slices.ContainsFunc(p.Types, long) || slices.ContainsFunc(p.Flags, long) {
		return fhir.Decision{}, ErrBadPermission
	}
	key := PermissionKey(p.Application, p.Organisation)
	old, _, err := r.Get(key)
	if err != nil {
		return fhir.Decision{}, err
	}
	body, err := json.Marshal(p)
	return fhir.Decision{Mutation: record.Mutation{
		Subject: key.Subject,
		Reads:   []record.Read{{Key: key, Version: old.Version}},
		Writes:  []record.Write{{Key: key, Version: old.Version + 1, Body: body}},
	}}, err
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
	rec, found, err := r.Get(PermissionKey(q.Application, q.Organisation()))
	if err != nil {
		return Requester{}, err
	}
	var p Permission
	if found {
		if err := json.Unmarshal(rec.Body, &p); err != nil {
			return Requester{}, fmt.Errorf("%w: %w", ErrCorruptPermission, err)
		}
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
