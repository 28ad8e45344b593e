package submissions

import (
	"context"

	"vertebra/api/fhir/validate"
	"vertebra/cluster/background"
)

// applyOverride corrects the lines that were rejected for faults of the allowed rules, and parses them again. It runs
// after readBatch, so an override never moves the end of a batch.
func applyOverride(ctx context.Context, w *background.Worker, lines []*line, allowed validate.RuleSet, organisation string) error {
	for _, l := range lines {
		if l.verdict.reason != badContent || l.faults.Rules()&allowed == 0 {
			continue
		}
		if err := w.Pace(ctx); err != nil {
			return err
		}
		text, corrected := l.faults.Repair(l.text, allowed)
		if text == nil {
			continue
		}
		*l = line{number: l.number, text: text}
		if why := l.parse(organisation); why != 0 {
			l.verdict = lineResult{outcome: rejected, reason: why}
		} else {
			l.corrected = corrected
		}
	}
	return nil
}

// addWarnings counts a line under each rule of form that it broke.
func (r *report) addWarnings(corrected validate.Faults) {
	for rule := range corrected.Rules().All() {
		if r.Warnings == nil {
			r.Warnings = map[string]int64{}
		}
		r.Warnings[rule.String()]++
	}
}

// countFaults adds the lines of a stored batch to the node's counts of rejections and warnings.
func (s *server) countFaults(lines []*line, from sender) {
	for _, l := range lines {
		switch {
		case l.corrected != nil:
			s.env.Validation.CountWarning(from.mailbox, l.corrected)
		case l.id == "": // it was rejected before matching
			s.env.Validation.CountRejection(from.mailbox, l.faults)
		}
	}
}
