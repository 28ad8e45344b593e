package prescriptions

import (
	"iter"
	"slices"
	"time"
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
}

// DispensingHistory describes the dispense notifications of an issue.
type DispensingHistory struct {
	// InEffect lists those that were neither withdrawn nor amended, oldest first.
	InEffect []LoggedNotification
	// FormerSupplies is the largest number of supplies that each item can have had before a withdrawal or an amendment.
	FormerSupplies [MaxItems]int
}

// DispensingAt returns the history of each issue up to a past time, or up to the present if the time is zero.
func (p *Prescription) DispensingAt(at time.Time) []DispensingHistory {
	all := make([]DispensingHistory, len(p.Issues))
	for c := range p.changesUntil(at) {
		for i := range c.Steps {
			if step := &c.Steps[i]; step.Issue < len(all) {
				all[step.Issue].apply(c, step)
			}
		}
	}
	return all
}

// apply adds one step of a change to the history.
func (h *DispensingHistory) apply(c *Change, step *Step) {
	last := len(h.InEffect) - 1
	switch {
	case step.Event == EventNotify:
		h.InEffect = append(h.InEffect, LoggedNotification{c.Message, c.By, step.Items})
	case step.Event == EventWithdraw && last >= 0:
		h.countSupplies()
		h.InEffect = h.InEffect[:last]
	case step.Event == EventAmend && last >= 0:
		h.countSupplies()
		items := slices.Clone(h.InEffect[last].Items)
		for k := range min(len(items), len(step.Items)) {
			items[k].To = step.Items[k].To
		}
		h.InEffect[last] = LoggedNotification{c.Message, c.By, items}
	}
}

// countSupplies raises FormerSupplies to cover the notifications in effect. The log has no quantities, so it counts
// every partial supply.
func (h *DispensingHistory) countSupplies() {
	for k := range h.FormerSupplies {
		count := 0
		for _, n := range h.InEffect {
			if k < len(n.Items) && n.Items[k].IsSupply(true) {
				count++
			}
		}
		h.FormerSupplies[k] = max(h.FormerSupplies[k], count)
	}
}
