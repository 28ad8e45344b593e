package pointers

import (
	"context"
	"io"
	"net/url"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// adminCalls returns the service's admin endpoint:
//
//	POST /admin/v1/permissions {"appId", "odsCode", "pointerTypes": [...], "permissions": [...]}
func (s *producer) adminCalls() []service.AdminCall {
	return []service.AdminCall{{Pattern: "POST /admin/v1/permissions", Handle: s.grant}}
}

// grant sets an organisation's permission for one application.
func (s *producer) grant(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var p Permission
	if err := service.DecodeOperation(body, &p); err != nil {
		return nil, err
	}
	service.AdminAudit(ctx).SetTarget(append([]string{p.Application, "for", p.Organisation}, p.Types...)...)
	err := s.env.Store.Update(ctx, PermissionKey(p.Application, p.Organisation).Subject, func(tx *txn.Tx) error {
		return Grant(tx, p)
	})
	return struct{}{}, service.AsBadOperation(err, ErrBadPermission)
}
