package directory

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Subject is the subject of all records of the directory.
const Subject record.Subject = record.ControlPrefix + "directory"

// MaxAge is how stale a lookup may be. Pass it to Store.Within, so that the node reads its local copy.
const MaxAge = time.Second

// Details holds what one row of an ODS file says about an organisation. Dates have the form YYYY-MM-DD.
type Details struct {
	Code        string `json:"code"`
	Name        string `json:"name,omitempty"`
	PrimaryRole string `json:"primaryRole,omitempty"`
	// OtherRole is RolePractice or empty.
	OtherRole string    `json:"otherRole,omitempty"`
	Lines     [3]string `json:"lines,omitzero"`
	Town      string    `json:"town,omitempty"`
	County    string    `json:"county,omitempty"`
	Postcode  string    `json:"postcode,omitempty"`
	Telephone string    `json:"telephone,omitempty"`
	Opened    string    `json:"opened,omitempty"`
	Closed    string    `json:"closed,omitempty"`
	// MarkedInactive reports that the row's status is closed, whatever its dates are.
	MarkedInactive bool         `json:"markedInactive,omitempty"`
	Parent         Relationship `json:"parent,omitzero"`
}

// Relationship links an organisation to its commissioner (RE4) or to the trust that operates it (RE6).
type Relationship struct {
	Type   string `json:"type"`
	Code   string `json:"code"`
	Joined string `json:"joined,omitempty"`
	Left   string `json:"left,omitempty"`
}

// Succession records that one organisation took over from another.
type Succession struct {
	Old  string `json:"old"`
	New  string `json:"new"`
	Date string `json:"date,omitempty"`
}

// Organisation is an entry of the directory.
type Organisation struct {
	Details
	// Successions lists those in which the organisation is on either side.
	Successions []Succession `json:"successions,omitempty"`
	// Changed is the day on which a load last changed the entry.
	Changed string `json:"changed"`
}

// Listed reports whether the organisation's own row has been loaded. Otherwise it has at most successions.
func (d Details) Listed() bool { return d.PrimaryRole != "" }

// Inactive reports whether the organisation has closed. It is false for one that is not listed.
func (d Details) Inactive(now time.Time) bool { return d.MarkedInactive || Passed(d.Closed, Day(now)) }

// Day returns the British day of t, in the form of the directory's dates.
func Day(t time.Time) string { return calendar.DayOf(t).String() }

// Passed reports whether an optional end date is before today.
func Passed(end, today string) bool { return end != "" && end < today }

// IsCode reports whether text is an ODS code in upper case.
func IsCode(text string) bool {
	return len(text) >= 3 && len(text) <= 12 && strings.Trim(text, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

// OrganisationKey returns the key of an organisation.
func OrganisationKey(code string) record.Key {
	return record.Key{Subject: Subject, Table: record.DirectoryOrganisations, Rest: code}
}

// ReadOrganisation reads an organisation from a view of the control group, ignoring the case of its code. It returns
// the zero value for an unknown code.
func ReadOrganisation(r record.Reader, code string) (Organisation, error) {
	if code = strings.ToUpper(code); !IsCode(code) {
		return Organisation{}, nil
	}
	o, _, err := txn.Table[Organisation]{}.Get(r, OrganisationKey(code))
	return o, err
}

// Lookup returns an organisation, and reports whether the directory lists it.
func Lookup(ctx context.Context, view people.ViewFunc, code string) (o Organisation, found bool, err error) {
	err = view(ctx, Subject, func(r record.Reader) (err error) {
		o, err = ReadOrganisation(r, code)
		return err
	})
	return o, o.Listed(), err
}

// Limits on following successions.
const (
	maxSteps   = 10
	maxLineage = 1000
)

// WithPredecessors returns code, followed by the organisations that it has succeeded by now, nearest first.
func WithPredecessors(r record.Reader, code string, now time.Time) ([]string, error) {
	return lineage(r, code, Day(now), func(s Succession) string { return s.Old })
}

// WithSuccessors returns code, followed by the organisations that have succeeded it by now, nearest first.
func WithSuccessors(r record.Reader, code string, now time.Time) ([]string, error) {
	return lineage(r, code, Day(now), func(s Succession) string { return s.New })
}

// lineage searches breadth first. For a succession in the other direction, side returns a code that is already listed.
func lineage(r record.Reader, code, today string, side func(Succession) string) ([]string, error) {
	codes, visited := []string{code}, 0
	for range maxSteps {
		for _, from := range codes[visited:] {
			visited++
			o, err := ReadOrganisation(r, from)
			if err != nil {
				return nil, err
			}
			for _, s := range o.Successions {
				if s.Date <= today && len(codes) < maxLineage && !slices.Contains(codes, side(s)) {
					codes = append(codes, side(s))
				}
			}
		}
	}
	return codes, nil
}
