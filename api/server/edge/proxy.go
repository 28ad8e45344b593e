package edge

import (
	"context"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
)

// admitProxy returns ErrNoAccess if the caller is a proxy, unless the operation admits proxies and a role is in force.
//
// The role is read linearizably for every request, whatever freshness the client asks for, so that a revocation holds
// on every node from its acknowledgement. The read bypasses the audit entry, which must not list the proxy as a patient.
func (e *Edge) admitProxy(ctx context.Context, op operation, caller *access.Caller) error {
	if !caller.IsProxy() {
		return nil
	}
	if !e.rules[op.service].Rule(op.name).Proxy || !caller.IdentityVerified() {
		return ErrNoAccess
	}
	for i := range e.services {
		if s := &e.services[i]; s.Access.ProxyInForce != nil {
			view := backend.ViewFunc(e.rawCluster(), base.Freshness{})
			if inForce, err := s.Access.ProxyInForce(ctx, view, *caller); inForce || err != nil {
				return err
			}
		}
	}
	return ErrNoAccess
}
