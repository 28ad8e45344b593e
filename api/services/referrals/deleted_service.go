package referrals

import (
	"cmp"
	"context"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A service is deleted in the control group, so a referral or booking may commit in its patient's shard after the search
// for open records has found none. The deletion therefore leaves a note, and the service counts as inactive for as long
// as such a record is open.

// deletionCheckInterval is the time between the checks that remove the note. No request stays in flight that long.
const deletionCheckInterval = 24 * time.Hour

// deletionNote returns the name of the follow-up task that serves as the note for a service's number.
func deletionNote(number string) string { return "deleted/" + number }

// hasOpenRecords reports whether a service has sent or received a referral or booking that is still open.
func hasOpenRecords(ctx context.Context, store service.Store, of party, now time.Time) (bool, error) {
	query, err := openAt(encode(openArgs{of, now}))
	if err != nil {
		return false, err
	}
	found, err := store.Search(ctx, query)
	return found.TooMany || len(found.Matches) > 0, err
}

// deletedProvider returns a deleted service that has open records. For any other number it returns the error absent.
func (c *call) deletedProvider(ctx context.Context, number string, absent error) (provider, error) {
	if !idPattern.MatchString(number) {
		return provider{}, absent
	}
	var note followUpTask
	err := c.current(ctx, registrySubject, func(r record.Reader) (err error) {
		note, _, err = taskTable.Get(r, taskTable.Key(registrySubject, deletionNote(number)))
		return err
	})
	if err != nil || !note.Deleted {
		return provider{}, cmp.Or(err, absent)
	}
	open, err := hasOpenRecords(ctx, c.Store(), note.Of, c.now)
	if err != nil || !open {
		return provider{}, cmp.Or(err, absent)
	}
	return provider{party: note.Of, resource: fhir.Object("resourceType", services.kind)}, nil
}

// checkDeletion returns the timer that removes the note of a deleted service, or keeps it while it may be needed.
func (s *server) checkDeletion(ctx context.Context, note followUpTask) service.Timer {
	open, err := hasOpenRecords(ctx, s.env.Store, note.Of, s.env.Now())
	if err == nil && !open {
		return deleteExpired
	}
	return func(tx *txn.Tx, key record.Key, now time.Time) error {
		note.schedule(tx, key.Subject, key.Rest, now.Add(deletionCheckInterval))
		return nil
	}
}
