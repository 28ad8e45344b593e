package quality

import (
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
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

// day is a British date, in days since 1970. Zero means unset.
type day int32

const secondsOfDay = 24 * 60 * 60

// dayOf converts a date without a time zone. Dates before 1970 become day 1.
func dayOf(date time.Time) day { return day(max(1, date.Unix()/secondsOfDay)) }

func today(now time.Time) day { return dayOf(fhir.BritishTime(now)) }

// date returns the day's midnight in UTC, by which time it has begun in Britain.
func (d day) date() time.Time { return time.Unix(int64(d)*secondsOfDay, 0).UTC() }

func (d day) String() string { return d.date().Format(time.DateOnly) }

// reachedBy reports whether d is set and not after by.
func (d day) reachedBy(by day) bool { return d != 0 && d <= by }

// assess returns the issues that do not depend on today's date, and the day on which the age becomes implausible.
func assess(p people.Demographics, practice string) (found issues, tooOld day) {
	birth, born := fhir.ParseDate(p.Birth)
	if born {
		// A partial birth date counts as its last possible day.
		years, months, days := 115, 0, 1
		switch birth.Precision {
		case fhir.ToYear:
			years, days = 116, 0
		case fhir.ToMonth:
			months, days = 1, 0
		}
		tooOld = dayOf(birth.Time.AddDate(years, months, days))
	}
	postcode := strings.ToUpper(strings.Join(strings.Fields(p.Postcode), ""))
	return issues(0).
		with(noBirthDate, !born || birth.Precision != fhir.ToDay).
		with(defaultBirthDate, p.Birth == "1900-01-01" || p.Birth == "1901-01-01").
		with(placeholderName, !p.HasName || isPlaceholder(p.Family) || isPlaceholder(p.FirstGiven())).
		with(noAddress, !p.HasAddress).
		with(noPostcode, p.HasAddress && postcode == "").
		with(pseudoPostcode, strings.HasPrefix(postcode, "ZZ99")).
		with(noMobile, p.Mobile == "").
		with(noEmail, p.Email == "").
		with(badPhone, slices.ContainsFunc(p.Phones, func(phone string) bool {
			digits := 0
			for _, r := range phone {
				if '0' <= r && r <= '9' {
					digits++
				}
			}
			return digits < 10 || digits > 15
		})).
		with(noPractice, practice == ""), tooOld
}

// isPlaceholder reports whether a name is a placeholder or a single letter. One Chinese or Korean character is a valid
// name.
func isPlaceholder(name string) bool {
	name = strings.Join(strings.Fields(name), " ")
	if first, size := utf8.DecodeRuneInString(name); size == len(name) {
		return unicode.IsUpper(first) || unicode.IsLower(first)
	}
	return slices.ContainsFunc([]string{"BABY", "INFANT", "TWIN", "UNKNOWN", "NOT KNOWN", "TEST", "DUPLICATE"}, func(word string) bool {
		return strings.EqualFold(word, name)
	})
}
