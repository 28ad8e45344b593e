package recall

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/tidwall/gjson"

	"vertebra/api/service"
	"vertebra/index"
	"vertebra/storage/record"
)

// A document has, for each thing that was given: its lot, its codes, and last its day.
const (
	fieldLot index.Field = iota + 1
	fieldCode
	fieldDay
)

// undated is the day of what has no full date. It fits every period: a recall must miss nobody.
const undated = "?"

// profile has one term for a day, not the three of index.TermDate: every node pays for each term of each record.
func profile() *index.Profile {
	return &index.Profile{Number: 201, Name: "recall", Terms: []index.Term{
		{Field: fieldLot, Kind: index.TermExact}, {Field: fieldCode, Kind: index.TermExact}, {Field: fieldDay, Kind: index.TermExact},
	}}
}

func documentOf(all []service.Given) (d index.Document) {
	for _, g := range all {
		before := len(d)
		d = d.With(fieldLot, foldLot(g.Lot))
		for _, code := range codesOf(g) {
			d = d.With(fieldCode, code)
		}
		if len(d) > before {
			d = d.With(fieldDay, dayOf(g))
		}
	}
	return d
}

// longestLot is in bytes. Terms of the index are cut, so a longer lot is replaced by its hash.
const longestLot = 64

// foldLot returns a lot in upper case, without blanks, hyphens and invisible characters.
func foldLot(lot string) string {
	lot = strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.White_Space, unicode.Dash, unicode.Cc, unicode.Cf) {
			return -1
		}
		return unicode.ToUpper(r)
	}, lot)
	if len(lot) > longestLot {
		sum := sha256.Sum256([]byte(lot))
		return hex.EncodeToString(sum[:])
	}
	return lot
}

// isCode reports whether a text can be an identifier of SNOMED CT.
func isCode(text string) bool {
	return text != "" && len(text) <= 18 && strings.Trim(text, "0123456789") == ""
}

func codesOf(g service.Given) (codes []string) {
	for _, code := range g.Codes {
		if code = strings.TrimSpace(code); isCode(code) && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	return codes
}

func dayOf(g service.Given) string {
	if len(g.When) < len(time.DateOnly) {
		return undated
	}
	return g.When[:len(time.DateOnly)]
}

// submitted is the service.Giving of activities. A contained Medication or Device is a product that was used, with its lot.
func submitted(rec record.Record) (all []service.Given) {
	resource := gjson.Parse(string(rec.Body))
	if slices.Contains([]string{"not-done", "preparation", "planned", "cancelled", "entered-in-error"}, resource.Get("status").Str) {
		return nil
	}
	_, organisation, _ := strings.Cut(string(rec.Attributes), "\x00")
	activity := service.Given{Codes: codesAt(resource, "usedCode", "code"), Organisation: organisation}
	for _, path := range [...]string{"performedDateTime", "performedPeriod.start", "effectiveDateTime", "effectiveInstant", "effectivePeriod.start",
		"period.start", "onsetDateTime", "onsetPeriod.start", "recordedDate", "issued"} {
		if activity.When = resource.Get(path).Str; activity.When != "" {
			break
		}
	}
	for _, product := range resource.Get("contained").Array() {
		used := activity
		switch product.Get("resourceType").Str {
		case "Medication":
			used.Lot = product.Get("batch.lotNumber").Str
		case "Device":
			used.Lot = product.Get("lotNumber").Str
		default:
			continue
		}
		used.Codes = append(codesAt(product, "code", "type"), activity.Codes...)
		all = append(all, used)
	}
	if all == nil {
		return []service.Given{activity}
	}
	return all
}

// codesAt returns the SNOMED codes of members that are one CodeableConcept or several.
func codesAt(resource gjson.Result, members ...string) (codes []string) {
	for _, member := range members {
		for _, concept := range resource.Get(member).Array() {
			for _, coding := range concept.Get("coding").Array() {
				if service.NamesProducts(coding.Get("system").Str) {
					codes = append(codes, coding.Get("code").Str)
				}
			}
		}
	}
	return codes
}
