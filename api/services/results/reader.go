package results

import (
	"context"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/storage/record"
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
			err = s.env.Store.Within(directory.MaxAge)(ctx, directory.Subject, func(r record.Reader) (err error) {
				successor, err = successorOf(r, res.Requester, now)
				return err
			})
			successors[res.Requester] = successor
		}
		return successor != "" && strings.EqualFold(successor, caller.Organisation), err
	}
}

// successorOf returns the only open successor of a closed organisation, or "".
func successorOf(r record.Reader, code string, now time.Time) (successor string, err error) {
	codes, err := directory.WithSuccessors(r, strings.ToUpper(code), now)
	for i, code := range codes {
		switch o, err := directory.ReadOrganisation(r, code); {
		case err != nil:
			return "", err
		case o.Inactive(now):
		case i == 0 || successor != "":
			return "", nil
		default:
			successor = code
		}
	}
	return successor, err
}
