package prescriptions

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
)

// maxODS is longer than any organisation's code, and short enough for a key.
const maxODS = 16

// IsODS reports whether code has the form of an ODS code.
func IsODS(code string) bool {
	return code != "" && len(code) <= maxODS && strings.Trim(code, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

// Renominate implements service.LifeEvents.Renominate.
//
// Harmless: an order or a return that the scan misses is concurrent with the change, and counts as coming after it.
func Renominate(tx *txn.Tx, change people.NominationChange, now time.Time) (more bool, err error) {
	return changeSome(tx, All(tx.Untracked(), tx.Subject()), func(p *Prescription) error {
		p.CatchUp(now)
		if p.renominate(change, now) {
			p.save(tx)
		}
		return nil
	})
}

// renominate applies a change of the patient's choice, and reports whether it concerns the prescription. A change that
// comes late or again leaves alone what has happened since: a new order, a return, or another change.
func (p *Prescription) renominate(change people.NominationChange, now time.Time) bool {
	from, to := p.choiceIn(change.From), p.choiceIn(change.To)
	unfinished := slices.ContainsFunc(p.Issues, func(i Issue) bool { return !i.Status.Completed() })
	if from == to || p.Nominated == to || !unfinished {
		return false
	}
	wasChosen := func(code string) bool { return code != "" && (code == from || code == p.choiceIn(change.Merged)) }
	ended := p.Nominated == "" && len(p.Nominations) > 0
	if !ended && !wasChosen(p.Nominated) {
		return false
	}
	if change.At.IsZero() {
		p.nominate(to, now)
		return true
	}
	if slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Event == EventOrder && !c.At.Before(change.At) }) {
		return false
	}
	since := slices.IndexFunc(p.Nominations, func(n Nomination) bool { return !n.Until.Before(change.At) })
	switch {
	case since < 0:
		p.nominate(to, change.At)
	case ended && since == len(p.Nominations)-1 && wasChosen(p.Nominations[since].Pharmacy):
		// A return has ended the former nomination before the change reached this number.
		p.Nominated, p.Nominations[since].Until = to, change.At
	default:
		return false
	}
	return true
}

// choiceIn returns the patient's choice for the prescription's site type, or "".
func (p *Prescription) choiceIn(n people.Nominations) (code string) {
	switch p.SiteType {
	case "P1", "":
		code = n.Pharmacy
	case "P2":
		code = n.ApplianceContractor
	case "P3":
		code = n.DispensingDoctor
	}
	if !IsODS(code) { // a load accepts any text
		return ""
	}
	return code
}

// nominate replaces the nomination. Either may be empty. It keeps the latest MaxChanges of the former ones.
func (p *Prescription) nominate(pharmacy string, at time.Time) {
	all := append(p.Nominations, Nomination{p.Nominated, at})
	p.Nominated, p.Nominations = pharmacy, all[max(len(all)-MaxChanges, 0):]
}
