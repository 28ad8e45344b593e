package validate

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// maxListedCodes is the size of the largest value set that a fault spells out.
const maxListedCodes = 12

// primitive checks the JSON type and the format of a primitive.
func (w *walker) primitive(e *schema.Element, v *fhir.Value) {
	quoted := w.rules.QuotedScalars && v.Kind == fhir.KindString
	switch {
	case e.Kind == schema.Boolean:
		if v.Kind != fhir.KindBool && !(quoted && (v.Text == "true" || v.Text == "false")) {
			w.invalid(WrongType, "must be true or false")
		}
	case e.Kind == schema.Decimal:
		if v.Kind != fhir.KindNumber {
			w.invalid(WrongType, "must be a number")
		}
	case e.Kind.IsNumber():
		if least := minimum(e.Kind); v.Kind != fhir.KindNumber && !quoted || !isInteger(v.Text, least) {
			w.invalid(WrongType, "must be an integer from "+strconv.FormatInt(least, 10)+" to 2147483647")
		}
	case v.Kind != fhir.KindString:
		w.invalid(WrongType, "must be a string")
	case v.Text == "":
		w.empty(v, "must not be empty")
	default:
		w.text(e, v)
	}
}

// text checks the format of a non-empty string.
func (w *walker) text(e *schema.Element, v *fhir.Value) {
	s := v.Text
	if e.Kind == schema.XHTML {
		if found := activeContent(s); found != "" {
			w.invalid(ActiveContent, "must not contain "+found)
			return
		}
	}
	if codes := w.rules.Release.Codes(e); codes != nil {
		switch {
		case slices.Contains(codes, s):
		case len(codes) <= maxListedCodes:
			w.unlistedCode(v, codes, "must be one of: "+strings.Join(codes, ", "))
		default:
			w.unlistedCode(v, codes, "is not one of the codes that FHIR "+w.rules.Release.Name+" allows here")
		}
		return
	}
	ok, want := hasFormat(e.Kind, s)
	switch {
	case ok:
	case w.rules.AnyID && e.Name == "id" && w.depth == 2:
	case w.rules.ShortLastUpdated && e.Name == "lastUpdated" && (isShortInstant(s) || isDate(s)):
	case w.rules.ShortCompositionDate && e.Name == "date" && w.scope.kind.Name == "Composition" &&
		isShortInstant(s) && isZone(s[minuteLength:]):
	default:
		w.malformed(e.Kind, v, "must be "+want)
	}
}

// hasFormat reports whether a non-empty string has the format of its kind, and describes that format.
func hasFormat(kind schema.Kind, s string) (ok bool, want string) {
	switch kind {
	case schema.Code:
		return isCode(s), "a code without leading, trailing or repeated spaces"
	case schema.ID:
		return isID(s), "an id of at most 64 letters, digits, hyphens and full stops"
	case schema.URI:
		return !hasSpace(s), "a URI without spaces"
	case schema.OID:
		return isOID(s), "an OID such as urn:oid:1.2.3"
	case schema.UUID:
		return isUUID(s), "urn:uuid: followed by a UUID in lower case"
	case schema.Base64:
		return isBase64(s), "base64"
	case schema.Date:
		return isDate(s), "a calendar date in the form YYYY, YYYY-MM or YYYY-MM-DD"
	case schema.DateTime:
		return isDate(s) || isInstant(s),
			"a calendar date in the form YYYY, YYYY-MM or YYYY-MM-DD, or a time in the form YYYY-MM-DDThh:mm:ss+zz:zz"
	case schema.Instant:
		return isInstant(s), "a time on a calendar date in the form YYYY-MM-DDThh:mm:ss+zz:zz"
	case schema.Time:
		rest, ok := cutTime(s)
		return ok && rest == "", "a time of day in the form hh:mm:ss"
	}
	return true, ""
}

// minimum returns the smallest value of an integer kind.
func minimum(kind schema.Kind) int64 {
	switch kind {
	case schema.PositiveInt:
		return 1
	case schema.UnsignedInt:
		return 0
	}
	return math.MinInt32
}

// isInteger reports whether s is a 32-bit integer of at least the given value, without a plus sign or leading zeros.
func isInteger(s string, least int64) bool {
	n, err := strconv.ParseInt(s, 10, 32)
	digits := strings.TrimPrefix(s, "-")
	return err == nil && n >= least && isDigit(digits[0]) && (digits[0] != '0' || len(digits) == 1)
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isAlphanumeric(c byte) bool { return isDigit(c) || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' }

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

func hasSpace(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' && isSpace(s[i]) {
			return true
		}
	}
	return false
}

// isCode reports whether s consists of words that are separated by single white space characters.
func isCode(s string) bool {
	afterSpace := true
	for i := range len(s) {
		space := isSpace(s[i])
		if space && afterSpace {
			return false
		}
		afterSpace = space
	}
	return !afterSpace
}

func isID(s string) bool {
	for i := range len(s) {
		if !isAlphanumeric(s[i]) && s[i] != '-' && s[i] != '.' {
			return false
		}
	}
	return len(s) <= 64
}

func isOID(s string) bool {
	arcs, ok := strings.CutPrefix(s, "urn:oid:")
	if !ok || len(arcs) < 3 || arcs[0] > '2' || arcs[1] != '.' {
		return false
	}
	for arc := range strings.SplitSeq(arcs, ".") {
		if arc == "" || strings.Trim(arc, "0123456789") != "" || arc[0] == '0' && len(arc) > 1 {
			return false
		}
	}
	return true
}

func isUUID(s string) bool {
	id, ok := strings.CutPrefix(s, "urn:uuid:")
	return ok && fhir.IsUUID(id) && id == strings.ToLower(id)
}

// base64Alphabet marks the characters of base64, including the padding. Signatures and attachments are the longest
// strings in a write, so this check uses a table.
var base64Alphabet = func() (table [256]bool) {
	for c := range table {
		table[c] = isAlphanumeric(byte(c)) || c == '+' || c == '/' || c == '='
	}
	return table
}()

// isBase64 reports whether s consists of groups of four base64 characters, with optional white space between groups.
func isBase64(s string) bool {
	n := 0
	for i := range len(s) {
		if base64Alphabet[s[i]] {
			n++
		} else if !isSpace(s[i]) || n%4 != 0 {
			return false
		}
	}
	return n > 0 && n%4 == 0
}
