package demographics

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// A search document knows only which periods had ended when it was written. A search without history therefore checks
// the postcode, phone number and email address of each match again, on the Patient and at the time of the search. No
// document needs a timer or a rewrite.

// detailState says whether a Patient has the contact details that a search names.
type detailState uint8

const (
	detailMissing detailState = iota
	detailEnded
	detailCurrent
)

// maxVersionsChecked limits the versions of a Patient that wasOnceCurrent reads.
const maxVersionsChecked = 100

// IsOutdated reports whether a hit matches the search only by a contact detail whose period has ended at now. view
// reads the patient's NHS numbers, and is called only if the hit's own record leaves that open.
func (s Search) IsOutdated(ctx context.Context, view people.ViewFunc, h Hit, now time.Time) (bool, error) {
	if s.history || s.postcode == "" && !s.namesContact() {
		return false, nil
	}
	standing, err := people.AccessStatusOf(h.Record)
	if err != nil || standing.Security != people.Unrestricted { // the details of others are never compared
		return false, err
	}
	if state, _ := s.detailsIn(h.Record.Body, func(_, item gjson.Result) (bool, error) {
		return calendar.HasEnded(item.Get("period.end").Str, now), nil
	}); state == detailCurrent {
		return false, nil
	}
	// The match may also come from the record of a merged number.
	best := detailMissing
	err = view.Each(ctx, fhir.Number(h.Record.Key.Subject), func(r record.Reader, of people.Holder) error {
		patient, _, err := r.Get(people.Key(of.Number))
		if err != nil {
			return err
		}
		state, err := s.detailsIn(patient.Body, func(list, item gjson.Result) (bool, error) {
			return isHistory(r, patient.Key, list, item, now)
		})
		best = max(best, state)
		return err
	})
	if errors.Is(err, people.ErrCircle) { // a merge cycle must not fail the whole search
		err = nil
	}
	return best == detailEnded, err
}

// detailsIn returns the worst state of the postcode, the phone number and the email address that the search names.
// ended decides for an item of one of the Patient's lists.
func (s Search) detailsIn(patient []byte, ended func(list, item gjson.Result) (bool, error)) (detailState, error) {
	worst := detailCurrent
	for _, c := range [...]struct {
		list     string
		field    index.Field
		patterns []string
	}{
		{"address", fieldPostcode, []string{s.postcode}},
		{"telecom", fieldPhone, s.phones()},
		{"telecom", fieldEmail, []string{s.email}},
	} {
		if c.patterns[0] == "" {
			continue
		}
		state, list := detailMissing, gjson.GetBytes(patient, c.list)
		for _, item := range list.Array() {
			if !itemMatches(item, c.field, c.patterns) {
				continue
			}
			over, err := ended(list, item)
			if err != nil {
				return detailMissing, err
			}
			state = detailEnded
			if !over {
				state = detailCurrent
				break
			}
		}
		worst = min(worst, state)
	}
	return worst, nil
}

// itemMatches reports whether an address or a contact point gives a field of a search document a matching value.
func itemMatches(item gjson.Result, field index.Field, patterns []string) bool {
	if field == fieldPostcode {
		return patternFit(patterns[0], normalisePostcode(item.Get("postalCode").String())) > 0
	}
	var d documentBuilder
	d.telecom(item, fieldPhone, fieldEmail)
	return slices.ContainsFunc(patterns, func(value string) bool { return hasValue(d.document, field, value) })
}

// isHistory reports whether an item in a Patient's list of addresses or contact points has become history.
//
// An item that has ended stays searchable as the last known value only if the list has no current one, and if it is a
// home address or had ended before it was stored. The public API's example patients rely on that.
func isHistory(r record.Reader, patient record.Key, list, item gjson.Result, now time.Time) (bool, error) {
	end, ends := calendar.Parse(item.Get("period.end").Str)
	isCurrent := func(other gjson.Result) bool { return !calendar.HasEnded(other.Get("period.end").Str, now) }
	switch {
	case !ends || now.Before(end.End):
		return false, nil
	case slices.ContainsFunc(list.Array(), isCurrent):
		return true, nil
	case item.Get("postalCode").Exists() && item.Get("use").Str == "home":
		return false, nil
	}
	return wasOnceCurrent(r, patient, item)
}

// wasOnceCurrent reports whether a version of a Patient had an address or a contact point before its period ended.
func wasOnceCurrent(r record.Reader, patient record.Key, item gjson.Result) (bool, error) {
	list, field := "telecom", "value"
	if item.Get("postalCode").Exists() {
		list, field = "address", "postalCode"
	}
	value, read := item.Get(field).Raw, 0
	for version, err := range r.History(patient) {
		if read++; err != nil || read > maxVersionsChecked || !bytes.Contains(version.Body, []byte(value)) {
			return false, err
		}
		written := time.UnixMicro(version.Time)
		for _, then := range gjson.GetBytes(version.Body, list).Array() {
			if then.Get(field).Raw == value && !calendar.HasEnded(then.Get("period.end").Str, written) {
				return true, nil
			}
		}
	}
	return false, nil
}
