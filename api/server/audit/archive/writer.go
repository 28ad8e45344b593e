package archive

import (
	"context"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	// longestRequest bounds the time from a write to its response, which is the time of the audit entry.
	longestRequest = time.Minute
	// The entry of a write in the last recentWrite may not have been shipped yet. Writer looks for it shippingPolls
	// more times, shippingPoll apart.
	recentWrite   = 5 * time.Minute
	shippingPolls = 12
	shippingPoll  = 250 * time.Millisecond
)

// Writer implements sender.Lookup. The writer is the caller of the first request for the operation and the patient that
// ended after the write and was not rejected.
func (a *Archive) Writer(ctx context.Context, patient record.Subject, operation string,
	at time.Time) (access.Caller, bool, error) {
	q := audit.Query{From: at.Truncate(time.Microsecond), To: at.Add(longestRequest)}
	for poll := 0; ; poll++ {
		var first audit.Entry
		err := a.each(ctx, q, []record.Subject{patient}, func(r *audit.Record) error {
			if r.Operation == operation && r.Status/100 != 4 && (first.Time == 0 || r.Time < first.Time) {
				first = r.Entry
			}
			return nil
		})
		if err != nil {
			return access.Caller{}, false, err
		}
		if found := first.Time != 0; found || poll == shippingPolls || a.Cluster.Now().Sub(at) > recentWrite {
			return access.Caller{Application: first.Application, Organisation: first.Organisation}, found, nil
		}
		if !pacing.Sleep(ctx, shippingPoll) {
			return access.Caller{}, false, ctx.Err()
		}
	}
}
