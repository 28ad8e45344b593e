package deaths

import (
	"bytes"
	"slices"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// registrationTrace removes an erased person from the registrations that name them. One that was matched to the person,
// or fits them and states their NHS number, is dismissed and loses its details. Any other may be about a twin or a
// namesake, so it loses only its link.
func registrationTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, now time.Time) error {
		g, err := registrations.Value(rec)
		isErased := func(s step) bool { return erased(string(s.Person)) }
		linked, meant := erased(string(g.Person)), erased(string(g.Meant))
		if err != nil || !linked && !meant && !slices.ContainsFunc(g.Plan, isErased) {
			return err
		}
		ofErased := linked && len(g.Plan) == 0 || meant && (len(g.Plan) > 0 || g.Person == "")
		hasNumber := meant && bytes.Contains(g.Subject, []byte(g.Meant))
		if ofErased && (g.Status == matched || hasNumber) {
			g.Status, g.Reason, g.Subject, g.DeathDate, g.Verdicts = dismissed, "", nil, "", nil
		}
		if linked {
			g.Person, g.Recorded = "", time.Time{}
		}
		if meant {
			g.Meant, g.Doubts = "", nil
		}
		g.Plan, g.version = slices.DeleteFunc(g.Plan, isErased), rec.Version
		return g.write(tx, now)
	}
	return service.Trace{Table: record.DeathRegistrations, Erase: erase}
}
