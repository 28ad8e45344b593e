package quality

import (
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
)

// issue is a kind of data quality issue. The numbers are stored, so add new ones at the end.
type issue int

const (
	noBirthDate issue = iota
	defaultBirthDate
	placeholderName
	noAddress
	noPostcode
	pseudoPostcode
	noMobile
	noEmail
	badPhone
	noPractice
	implausibleAge
	possibleDuplicate
	unconfirmed
	issueKinds
)

// codes holds the names of the issues in responses.
var codes = [issueKinds]string{
	"no-birth-date", "default-birth-date", "placeholder-name", "no-address", "no-postcode", "pseudo-postcode", "no-mobile", "no-email",
	"bad-phone", "no-practice", "implausible-age", "possible-duplicate", "unconfirmed",
}

// issues is a bit set.
type issues uint32

const (
	everyIssue issues = 1<<issueKinds - 1
	serious    issues = 1<<noBirthDate | 1<<placeholderName | 1<<noAddress | 1<<implausibleAge | 1<<possibleDuplicate
)

func (s issues) has(i issue) bool { return s&(1<<i) != 0 }

// with returns s with i added if holds is true.
func (s issues) with(i issue, holds bool) issues {
	if holds {
		return s | 1<<i
	}
	return s
}

// sorted returns the issues in the order of their codes.
func (s issues) sorted() (all []issue) {
	for i := range issueKinds {
		if s.has(i) {
			all = append(all, i)
		}
	}
	slices.SortFunc(all, func(a, b issue) int { return strings.Compare(codes[a], codes[b]) })
	return all
}

// day is a calendar.Day as it is stored. Zero means unset.
type day calendar.Day

// dayOf converts a day. Those up to the start of 1970 become day 1.
func dayOf(d calendar.Day) day { return day(max(1, d)) }

func today(now time.Time) day { return dayOf(calendar.DayOf(now)) }

func (d day) start() time.Time { return calendar.Day(d).Start() }

func (d day) String() string { return calendar.Day(d).String() }

// reachedBy reports whether d is set and not after by.
func (d day) reachedBy(by day) bool { return d != 0 && d <= by }

// assess returns the issues that do not depend on today's date, and the day on which the age becomes implausible. See
// also contactIssues.
func assess(p people.Demographics, practice string) (found issues, tooOld day) {
	first, last, born := calendar.ParseDays(p.Birth)
	if born { // a partial birth date counts as its last possible day
		tooOld = dayOf(calendar.Birthday(last, 115, calendar.Years).AddDays(1))
	}
	unnamed := !p.HasName || isPlaceholder(p.Family) || isPlaceholder(p.FirstGiven())
	return issues(0).
		with(noBirthDate, !born || first != last).
		with(defaultBirthDate, p.Birth == "1900-01-01" || p.Birth == "1901-01-01").
		with(placeholderName, unnamed || matching.StoredDetails(p).HasPhoneticName()).
		with(noAddress, !p.HasAddress).
		with(noPostcode, p.HasAddress && strings.TrimSpace(p.Postcode) == "").
		with(pseudoPostcode, matching.IsPlaceholderPostcode(p.Postcode)).
		with(noPractice, practice == ""), tooOld
}

// isPlaceholder reports whether a name is a placeholder or a single letter. One Chinese or Korean character is a valid
// name.
func isPlaceholder(name string) bool {
	name = strings.Join(strings.Fields(name), " ")
	if first, size := utf8.DecodeRuneInString(name); size == len(name) {
		return unicode.IsUpper(first) || unicode.IsLower(first)
	}
	return matching.IsPlaceholderName(name)
}
