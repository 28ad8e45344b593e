package prescriptions

import "time"

// ItemStatusesAt returns the statuses that the items of the then current issue had at a past time, according to the
// log. It returns nil if the prescription had not been ordered by then.
func (p *Prescription) ItemStatusesAt(at time.Time) []ItemStatus {
	latest := make([]Step, len(p.Issues)) // the last step of each issue
	ordered, current := false, p.Current
	for _, change := range p.Changes {
		if change.At.After(at) {
			current = lastOpenIssue(latest)
			break
		}
		ordered = ordered || change.Event == EventOrder
		for _, step := range change.Steps {
			if step.Issue >= 0 && step.Issue < len(latest) {
				latest[step.Issue] = step
			}
		}
	}
	if !ordered {
		return nil
	}
	statuses := make([]ItemStatus, len(p.Items))
	for k := range min(len(statuses), len(latest[current].Items)) {
		statuses[k] = latest[current].Items[k].To
	}
	return statuses
}

// lastOpenIssue returns the index of the last issue that has begun and is not completed, or else of the last issue.
func lastOpenIssue(latest []Step) int {
	for i := len(latest) - 1; i >= 0; i-- {
		if status := latest[i].To; status != FutureIssue && !status.Completed() {
			return i
		}
	}
	return len(latest) - 1
}
