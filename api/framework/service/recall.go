package service

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
	"golang.org/x/text/unicode/norm"

	"vertebra/index"
	"vertebra/storage/record"
)

// Administration describes a product given to a patient, for recalls. It shares no memory with the record.
type Administration struct {
	// Codes identify the product, most specific first.
	Codes []string
	// Lot is the lot number as recorded, if any.
	Lot string
	// When is the FHIR dateTime at which the product was given. It is empty if the time is unknown or Period is set.
	When string
	// Period holds the FHIR dateTimes of a product that was given over a period. An empty bound is open.
	Period struct{ Start, End string }
	// Organisation is the ODS code of the provider.
	Organisation string
	// Device is the GTIN of an implant, as 14 digits. Serial is its serial number, and Removed the date of its removal.
	Device, Serial, Removed string
	// Unconfirmed means that the record was kept out of its patient's record, because it may be about another person. A
	// new identity does not copy it.
	Unconfirmed bool
}

// AdministrationsFunc extracts the products given from a record. It must be pure and fast, because every node calls it for every
// record.
type AdministrationsFunc func(record.Record) []Administration

// NamesProducts reports whether the codes of a system may be those of SNOMED CT or of its subset dm+d. A missing system
// counts, because a recall lists a person when in doubt.
func NamesProducts(system string) bool {
	const snomedOID = "2.16.840.1.113883.6.96"
	system = strings.ToLower(strings.TrimSpace(system))
	return system == "" || strings.Contains(system, "snomed") || strings.Contains(system, "dmd.nhs.uk") ||
		strings.HasSuffix(system, snomedOID)
}

// ProductCodes returns the SNOMED CT codes of a CodeableConcept, or of a list of them. It also reads a code that was
// stored as a JSON number.
func ProductCodes(concepts gjson.Result) (codes []string) {
	for _, concept := range concepts.Array() {
		for _, coding := range concept.Get("coding").Array() {
			if NamesProducts(coding.Get("system").Str) {
				codes = append(codes, coding.Get("code").String())
			}
		}
	}
	return codes
}

// RecallIndex describes the recall index, whose documents each node derives locally from the records.
type RecallIndex struct {
	Profile   *index.Profile
	Documents map[record.Table]func(record.Record) index.Document
}

// MaxLotBytes bounds the result of FoldLot. A longer lot is replaced by its hash.
const MaxLotBytes = 64

// FoldLot returns the letters and digits of a lot, in upper case and without accents. It is idempotent.
func FoldLot(lot string) string {
	lot = strings.Map(func(r rune) rune {
		if !unicode.In(r, unicode.Letter, unicode.Digit) || unicode.Is(unicode.Lm, r) { // Lm has apostrophes
			return -1
		}
		return unicode.ToUpper(r)
	}, norm.NFKD.String(lot))
	if len(lot) > MaxLotBytes {
		sum := sha256.Sum256([]byte(lot))
		return strings.ToUpper(hex.EncodeToString(sum[:]))
	}
	return lot
}

// ParseGTIN checks a Global Trade Item Number of 8, 12, 13 or 14 digits, and pads it with leading zeros to 14.
func ParseGTIN(text string) (gtin string, ok bool) {
	if n := len(text); n != 8 && (n < 12 || n > 14) || strings.Trim(text, "0123456789") != "" {
		return "", false
	}
	gtin = strings.Repeat("0", 14-len(text)) + text
	sum := 0
	for i := 0; i < len(gtin); i += 2 {
		sum += 3*int(gtin[i]-'0') + int(gtin[i+1]-'0')
	}
	if sum%10 != 0 {
		return "", false
	}
	return gtin, true
}
