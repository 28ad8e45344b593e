package recall

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/service"
	"vertebra/index"
)

// documentFormat is the version of the documents. Raise it, and change queryName, whenever a stored record yields
// another document than before. Each node then rebuilds its search index when it is upgraded.
const documentFormat = 2

// A document has these fields for each dose, in this order. fieldSpan ends the dose.
const (
	fieldLot index.Field = iota + 1
	fieldCode
	// fieldDay holds each British day of the dose, or anyDay. The index uses it to narrow a search.
	fieldDay
	// fieldSpan holds "first/last", the British days of the dose. An empty day is open. It is not indexed.
	fieldSpan
)

const (
	// anyDay replaces the days of a dose that is undated, open-ended or longer than maxIndexedDays. Every search for a
	// period includes this term, and then checks fieldSpan.
	anyDay         = "?"
	maxIndexedDays = 31
)

// profile indexes one term for a day, not the three of index.TermDate, because every node pays for each term.
func profile() *index.Profile {
	return &index.Profile{Number: 201, Name: "recall", Format: documentFormat, Terms: []index.TermSpec{
		{Field: fieldLot, Kind: index.TermExact},
		{Field: fieldCode, Kind: index.TermExact},
		{Field: fieldDay, Kind: index.TermExact},
	}}
}

// documentOf returns the search document of a record's doses. It skips a dose that has neither a lot nor a code.
func documentOf(all []service.Administration) (d index.Document) {
	const usualDoseBytes = 64
	d = slices.Grow(d, usualDoseBytes*len(all))
	for _, g := range all {
		before := len(d)
		for _, lot := range lotsOf(g) {
			d = d.With(fieldLot, lot)
		}
		for _, code := range codesOf(g) {
			d = d.With(fieldCode, code)
		}
		for _, term := range deviceTerms(g.Device, g.Serial) {
			d = d.With(fieldCode, term)
		}
		if len(d) == before {
			continue
		}
		first, last := spanOf(g)
		days := daysBetween(first, last, maxIndexedDays)
		if days == nil {
			days = []string{anyDay}
		}
		for _, day := range days {
			d = d.With(fieldDay, day)
		}
		d = d.With(fieldSpan, first+"/"+last)
	}
	return d
}

// deviceTerms returns the values of fieldCode that find an implant, the most specific last. Their prefix keeps them
// apart from SNOMED CT identifiers.
func deviceTerms(gtin, serial string) []string {
	switch {
	case gtin == "":
		return nil
	case serial == "":
		return []string{"D" + gtin}
	}
	return []string{"D" + gtin, "D" + gtin + "S" + service.FoldLot(serial)}
}

// lotsOf returns the folded lots that find a dose. FHIR has room for one lot, so staff who use two vials write both
// into it, as in "AB123, AB124". Each part that looks like a lot therefore finds the dose too.
func lotsOf(g service.Administration) []string {
	const shortest = 4
	lots := []string{service.FoldLot(g.Lot)}
	parts := strings.FieldsFunc(g.Lot, func(r rune) bool { return strings.ContainsRune(",;/&+\n", r) })
	if len(parts) < 2 {
		return lots
	}
	var listed []string
	for _, part := range parts {
		if part = service.FoldLot(part); len(part) >= shortest && strings.ContainsFunc(part, unicode.IsDigit) {
			listed = append(listed, part)
		}
	}
	if len(listed) < 2 {
		return lots
	}
	return append(lots, listed...)
}

// isCode reports whether a text can be a SNOMED CT identifier.
func isCode(text string) bool {
	return text != "" && len(text) <= 18 && strings.Trim(text, "0123456789") == ""
}

// codesOf returns the distinct SNOMED CT identifiers of a dose. It ignores spaces and punctuation in a code, and the
// term in the notation "123456 |term|".
func codesOf(g service.Administration) (codes []string) {
	for _, code := range g.Codes {
		if !isCode(code) {
			code, _, _ = strings.Cut(code, "|")
			code = service.FoldLot(code)
		}
		if isCode(code) && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	return codes
}

// spanOf returns the first and the last British day on which a dose may have been given. An unknown bound is empty.
func spanOf(g service.Administration) (first, last string) {
	if when, ok := calendar.Parse(g.When); ok && when.First() == when.Last() { // the usual case, which a rebuild repeats often
		day := when.First().String()
		return day, day
	}
	if start, ok := calendar.Parse(cmp.Or(g.When, g.Period.Start)); ok {
		first = start.First().String()
	}
	if end, ok := calendar.Parse(cmp.Or(g.When, g.Period.End)); ok {
		last = end.Last().String()
	}
	if last != "" && last < first {
		return last, first
	}
	return first, last
}

// daysBetween returns the days from first to last inclusive. It returns nil if a bound is open or there are more than
// limit days.
func daysBetween(first, last string, limit int) (days []string) {
	if first != "" && first == last {
		return []string{first}
	}
	from, hasFirst := calendar.ParseDay(first)
	to, hasLast := calendar.ParseDay(last)
	if !hasFirst || !hasLast || to >= from.AddDays(limit) {
		return nil
	}
	for day := from; day <= to; day++ {
		days = append(days, day.String())
	}
	return days
}
