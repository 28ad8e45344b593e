package sender

import (
	"context"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// Of returns the scope of a caller's identifiers: its organisation, or its application if it has no organisation. The
// result is never empty. It is stored, so its form must not change.
func Of(caller access.Caller) string {
	if strings.TrimSpace(caller.Organisation) != "" {
		return OfOrganisation(caller.Organisation)
	}
	return "application/" + caller.Application
}

// Parts returns the organisation or the application in a result of [Of]. The other is empty.
func Parts(scope string) (organisation, application string) {
	if code, ok := strings.CutPrefix(scope, "organisation/"); ok {
		return code, ""
	}
	return "", strings.TrimPrefix(scope, "application/")
}

// Lookup returns the application and the organisation whose request for an operation wrote a patient's record at the
// given time. It reports false if the audit log has no such request. It is a slow search, so call it only for a record
// that does not name its sender, and never in a transaction.
type Lookup func(ctx context.Context, patient record.Subject, operation string, at time.Time) (access.Caller, bool, error)
