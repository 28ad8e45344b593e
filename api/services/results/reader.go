package results

import (
	"context"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
)

// visibleFunc reports whether a caller may see a result.
type visibleFunc func(result) (bool, error)

// visibleTo returns the visibleFunc of a request. It extends result.isVisibleTo to the successor of a closed requester,
// and reads the directory only for an application that meets another organisation's result.
func (s *server) visibleTo(ctx context.Context, caller access.Caller) visibleFunc {
	now, successors := s.env.Now(), map[string]string{}
	return func(res result) (visible bool, err error) {
		if visible = res.isVisibleTo(caller, now); visible || caller.Mode == access.Patient {
			return visible, nil
		}
		successor, known := successors[res.Requester]
		if !known {
			successor, err = directory.Recipient(ctx, s.env.Store.Within(directory.MaxAge), res.Requester, now)
			successors[res.Requester] = successor
		}
		return successor != "" && strings.EqualFold(successor, caller.Organisation), err
	}
}
