package prescriptions

import (
	"fmt"

	"vertebra/storage/record"
)

// Violation is a disagreement between a prescription's log and the transition table.
type Violation struct {
	// Sequence is the number of the log entry, or 0 for the record's current state.
	Sequence int
	// What describes the violation, without personal data.
	What string
}

// String formats the violation as one line.
func (v Violation) String() string { return fmt.Sprintf("change %d: %s", v.Sequence, v.What) }

// audit replays a prescription's log and returns all violations of these invariants:
//   - Every step is in the transition table, and starts in the status where the previous one ended.
//   - Every item has a status that its issue's status allows.
//   - A withdrawal restores the state before the notification.
//   - No message takes effect twice.
//   - The log leads to the stored state.
func audit(p *Prescription) []Violation {
	a := auditor{p: p, issues: make([]auditedIssue, len(p.Issues)), applied: map[messageEffect]bool{}}
	for i := range p.Changes {
		c := &p.Changes[i]
		a.at = c.Sequence
		if c.Sequence != i+1 {
			a.violation("is at position %d of the log", i+1)
		}
		if i > 0 && c.At.Before(a.p.Changes[i-1].At) {
			a.violation("is dated before the previous change")
		}
		key := (messageEffect{c.Message, c.Event})
		if c.Message != "" {
			if a.applied[key] {
				a.violation("the message was applied twice")
			}
			a.applied[key] = true
		}
		for k := range c.Steps {
			a.step(&c.Steps[k])
		}
	}
	// Compare the stored state with the result of the replay.
	a.at = 0
	for i := range a.p.Issues {
		issue := &a.p.Issues[i]
		is := auditedIssue{status: issue.Status, items: make([]ItemStatus, len(issue.Items))}
		for k := range issue.Items {
			is.items[k] = issue.Items[k].Status
		}
		if !is.equal(&a.issues[i]) {
			a.violation("issue %d is %s, but its log ends in %s", i+1, is.status, a.issues[i].status)
		}
		if len(issue.Notifications) != len(a.issues[i].before) {
			a.violation("issue %d has %d notifications, not %d", i+1, len(issue.Notifications), len(a.issues[i].before))
		}
	}
	current := a.p.Current
	for i := current + 1; i < len(a.p.Issues); i++ {
		if s := a.p.Issues[i].Status; s != FutureIssue && !s.Completed() {
			a.violation("issue %d is %s, although it follows the current issue %d", i+1, s, current+1)
		}
	}
	return a.violations
}

// AuditRecord decodes and audits a record, and returns one line for each violation.
func AuditRecord(rec record.Record) (lines []string) {
	p, err := parse(rec)
	if err != nil {
		return []string{err.Error()}
	}
	for _, v := range audit(p) {
		lines = append(lines, v.String())
	}
	return lines
}

// auditor uses only the table and the log, so that it is independent of the rules that it checks.
type auditor struct {
	p          *Prescription
	issues     []auditedIssue
	applied    map[messageEffect]bool
	at         int
	violations []Violation
}

// auditedIssue is the state of one issue during the replay.
type auditedIssue struct {
	status Status
	items  []ItemStatus
	// before holds the state before each notification that is still in effect.
	before []auditedIssue
}

// messageEffect identifies the effect of a message, which must occur at most once.
type messageEffect struct {
	message MessageID
	event   Event
}

func (a *auditor) violation(format string, args ...any) {
	a.violations = append(a.violations, Violation{a.at, fmt.Sprintf(format, args...)})
}

func (a *auditor) step(s *Step) {
	if s.Issue < 0 || s.Issue >= len(a.issues) {
		a.violation("there is no issue %d", s.Issue+1)
		return
	}
	issue := &a.issues[s.Issue]
	if s.From != issue.status {
		a.violation("issue %d is %s, not %s", s.Issue+1, issue.status, s.From)
	}
	t, ok := rowFor(s.Event, s.From, s.To)
	if !ok {
		a.violation("issue %d: no transition for %s from %s to %s", s.Issue+1, s.Event, s.From, s.To)
		return
	}
	a.items(issue, &t, s)
	next := auditedIssue{status: s.To, items: make([]ItemStatus, len(s.Items)), before: issue.before}
	for k := range s.Items {
		next.items[k] = s.Items[k].To
	}
	a.stack(&next, issue, s)
	*issue = next
}

func (a *auditor) items(issue *auditedIssue, t *transition, s *Step) {
	fresh := s.Event == EventOrder || s.From == NoStatus || s.From == Placeholder
	if !fresh && len(s.Items) != len(issue.items) {
		a.violation("issue %d has %d items, not %d", s.Issue+1, len(issue.items), len(s.Items))
		return
	}
	for k, item := range s.Items {
		if !fresh && item.From != issue.items[k] {
			a.violation("issue %d item %d is %s, not %s", s.Issue+1, k+1, issue.items[k], item.From)
		}
		if !t.admits(item.From, item.To) {
			a.violation("issue %d item %d: %s does not lead from %s to %s", s.Issue+1, k+1, s.Event, item.From, item.To)
		}
		if !allowedItems[s.To].has(item.To) {
			a.violation("issue %d item %d: %s is not allowed under %s", s.Issue+1, k+1, item.To, s.To)
		}
	}
}

// stack pushes the state before a notification, and checks that a withdrawal restores it.
func (a *auditor) stack(next, issue *auditedIssue, s *Step) {
	was := auditedIssue{status: issue.status, items: issue.items}
	switch s.Event {
	case EventNotify:
		next.before = append(next.before[:len(next.before):len(next.before)], was)
	case EventAmend:
		if len(issue.before) == 0 {
			a.violation("issue %d: there is no notification to amend", s.Issue+1)
		}
	case EventWithdraw:
		if len(issue.before) == 0 {
			a.violation("issue %d: there is no notification to withdraw", s.Issue+1)
			return
		}
		last := issue.before[len(issue.before)-1]
		if !last.equal(next) {
			a.violation("issue %d: a withdrawal does not restore the earlier state", s.Issue+1)
		}
		next.before = issue.before[:len(issue.before)-1]
	}
}

func (a *auditedIssue) equal(b *auditedIssue) bool {
	if a.status != b.status || len(a.items) != len(b.items) {
		return false
	}
	for k := range a.items {
		if a.items[k] != b.items[k] {
			return false
		}
	}
	return true
}
