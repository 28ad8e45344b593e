package prescriptions

import (
	"iter"
	"slices"
	"time"

	"vertebra/api/fhir/clinical"
)

// changesUntil yields the log up to a time, or all of it if the time is zero.
func (p *Prescription) changesUntil(at time.Time) iter.Seq[*Change] {
	return func(yield func(*Change) bool) {
		for i := range p.Changes {
			if c := &p.Changes[i]; !at.IsZero() && c.At.After(at) || !yield(c) {
				return
			}
		}
	}
}

// ItemStatusesAt returns the status of each item as a whole at a past time, or at present if the time is zero. It
// returns nil if the prescription had not been ordered by then.
//
// An item that was reported as cancelled is cancelled, even while an earlier issue is reopened. Any other has its status
// in the last issue that includes it and is under way, or else in the last issue that includes it.
func (p *Prescription) ItemStatusesAt(at time.Time) []ItemStatus {
	lastSteps := make([]*Step, len(p.Issues))
	statuses := make([]ItemStatus, len(p.Items))
	ordered := false
	for c := range p.changesUntil(at) {
		ordered = ordered || c.Event == EventOrder
		for i := range c.Steps {
			if step := &c.Steps[i]; step.Issue < len(lastSteps) {
				lastSteps[step.Issue] = step
			}
		}
		for k := range statuses {
			if c.reportsCancelled(k) {
				statuses[k] = ItemCancelled
			}
		}
	}
	if !ordered {
		return nil
	}
	for k, item := range p.Items {
		step := decidingStep(lastSteps[:min(item.Issues, len(lastSteps))])
		if statuses[k] == NoItemStatus && step != nil && k < len(step.Items) {
			statuses[k] = step.Items[k].To
		}
	}
	return statuses
}

// CancelReasonAt returns why the item at an index was cancelled by a time, which is as for ItemStatusesAt, or "". Of
// several reasons it prefers the first that says more than that the patient has left the practice.
func (p *Prescription) CancelReasonAt(at time.Time, item int) (reason string) {
	for c := range p.changesUntil(at) {
		cancels := c.Event == EventCancel && c.Item == item
		if !cancels && c.Event != EventDeath {
			continue
		}
		reason = c.Reason
		if !clinical.IsDeduction(reason) {
			break
		}
	}
	return reason
}

// IsAtDispenser reports whether a dispenser has the item, so that a cancellation stays pending.
func (s ItemStatus) IsAtDispenser() bool { return atDispenser.has(s) }

// reportsCancelled reports whether a change gave the prescriber a response that says that an item is cancelled.
func (c *Change) reportsCancelled(item int) bool {
	if c.Event != EventReturn {
		return c.Item == item && (c.CancelCode == CodeCancelled || c.CancelCode == CodeAlreadyCancelled)
	}
	return slices.ContainsFunc(c.Steps, func(s Step) bool {
		return s.Event == EventCancel && item < len(s.Items) && s.Items[item].From != s.Items[item].To
	})
}

// decidingStep takes the last step of each issue, and returns that of the last issue that has begun and is not
// completed, or else that of the last issue.
func decidingStep(lastSteps []*Step) *Step {
	for _, step := range slices.Backward(lastSteps) {
		if step != nil && step.To != FutureIssue && !step.To.Completed() {
			return step
		}
	}
	if len(lastSteps) == 0 {
		return nil
	}
	return lastSteps[len(lastSteps)-1]
}

// LoggedNotification is a dispense notification as the log describes it.
type LoggedNotification struct {
	Message MessageID
	By      Actor
	// Items has each item's status before the notification, or before the one that it amends, and the reported status.
	Items []ItemStep
	// Place counts the issue's earlier notifications that were in effect together with this one.
	Place int
	// Ended reports that the notification was withdrawn or amended.
	Ended bool
}

// DispensingAt returns the notifications of each issue, oldest first, up to a past time, or up to the present if the
// time is zero.
func (p *Prescription) DispensingAt(at time.Time) [][]LoggedNotification {
	all := make([][]LoggedNotification, len(p.Issues))
	for c := range p.changesUntil(at) {
		for i := range c.Steps {
			if step := &c.Steps[i]; step.Issue < len(all) {
				all[step.Issue] = notificationsAfter(all[step.Issue], c, step)
			}
		}
	}
	return all
}

// notificationsAfter applies one step of a change to the notifications of its issue.
func notificationsAfter(all []LoggedNotification, c *Change, step *Step) []LoggedNotification {
	next := LoggedNotification{Message: c.Message, By: c.By, Items: step.Items}
	var last *LoggedNotification
	for i := range all {
		if !all[i].Ended {
			last = &all[i]
			next.Place++
		}
	}
	switch {
	case step.Event == EventNotify:
		return append(all, next)
	case step.Event == EventWithdraw && last != nil:
		last.Ended = true
	case step.Event == EventAmend && last != nil:
		last.Ended = true
		next.Place, next.Items = last.Place, slices.Clone(last.Items)
		for k := range min(len(next.Items), len(step.Items)) {
			next.Items[k].To = step.Items[k].To
		}
		return append(all, next)
	}
	return all
}
