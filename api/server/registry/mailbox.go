package registry

import (
	"context"
	"slices"

	"vertebra/api/framework/access"
	"vertebra/cluster/base"
)

// OpensMailbox reports whether a caller's token opens a mailbox now.
//
// The registration comes from the local replica, so a revocation applies as soon as it arrives, and the loss of the
// control group's leader delays no request. A node that is cut off accepts the token until it expires, as it does for
// any other service.
func (r Registry) OpensMailbox(ctx context.Context, caller access.Caller, mailbox string) (bool, error) {
	if !caller.HasMailbox(mailbox) {
		return false, nil
	}
	if !caller.Revocable {
		return true, nil
	}
	// A rejection is confirmed with a linearizable read, because the grant may be new.
	for _, freshness := range [...]base.Freshness{{Level: base.Positioned}, {}} {
		client, _, err := r.ReadApplication(ctx, caller.Application, freshness)
		if err != nil {
			return false, err
		}
		if slices.Contains(client.Mailboxes, mailbox) {
			return true, nil
		}
	}
	return false, nil
}
