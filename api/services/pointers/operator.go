package pointers

import (
	"context"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// adminCalls returns the service's admin endpoints:
//
//	POST, PATCH /admin/v1/permissions {"appId", "odsCode", "pointerTypes": [...], "permissions": [...]}
func (s *producer) adminCalls() []service.AdminCall {
	return service.RegistrationCalls("/admin/v1/permissions", 0, s.grant)
}

// grant sets an organisation's permission for one application, and returns it.
func (s *producer) grant(ctx context.Context, change service.Registration[Permission]) (any, error) {
	sent := change.Sent
	service.AdminAudit(ctx).SetTarget(append([]string{sent.Application, "for", sent.Organisation}, sent.Types...)...)
	var p Permission
	key := PermissionKey(sent.Application, sent.Organisation)
	err := s.env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) error {
		stored, _, err := permissionTable.Get(tx, key)
		if err != nil {
			return err
		}
		if p, err = change.Apply(stored); err != nil {
			return err
		}
		return Grant(tx, p)
	})
	return p, service.AsBadOperation(err, ErrBadPermission)
}
