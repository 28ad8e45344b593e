package results

import (
	"context"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
)

// visibleFunc returns the version of a result that a caller may see, and reports whether there is one.
type visibleFunc func(result) (result, bool, error)

// visibleTo returns the visibleFunc of a request. It extends result.isVisibleTo to the successor of a closed requester,
// and reads the directory only for an application that meets another organisation's result.
func (s *server) visibleTo(ctx context.Context, caller access.Caller) visibleFunc {
	now, successors := s.env.Now(), map[string]string{}
	return func(res result) (_ result, visible bool, err error) {
		if caller.Mode == access.HealthcareWorker || caller.Mode == access.Patient {
			res, filed := res.inRecord()
			return res, filed && res.isVisibleTo(caller, now), nil
		}
		if res.isVisibleTo(caller, now) {
			return res, true, nil
		}
		successor, known := successors[res.Requester]
		if !known {
			successor, err = directory.Recipient(ctx, s.env.Store.Within(directory.MaxAge), res.Requester, now)
			successors[res.Requester] = successor
		}
		return res, successor != "" && strings.EqualFold(successor, caller.Organisation), err
	}
}
