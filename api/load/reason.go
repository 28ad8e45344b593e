package load

import (
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"

	"vertebra/api/fhir"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// fieldPattern finds the name of a field in diagnostics such as "Invalid value - 'x' in
// field 'name/0/use'" and "Missing value - 'name/0/family'".
var fieldPattern = regexp.MustCompile(`(?:in field|Missing value -) '([A-Za-z][A-Za-z0-9_./\[\]:-]{0,100})'`)

// wholePattern matches the diagnostics that are safe to print in full. Others may quote the line.
var wholePattern = regexp.MustCompile(`^Invalid value - (the [a-z]+ is over [0-9]+ bytes|the test number of its id is that of another person|` +
	`the NHS number belongs to a patient with [a-z ]+|the line would undo [a-z. ]+|[a-z]+ are loaded only for test NHS numbers)$`)

// limitPattern matches the diagnostics for well-formed JSON that exceeds a limit of the server's parser.
var limitPattern = regexp.MustCompile(`^[^']*(nested too deep|too many members|too many values) at byte [0-9]`)

// longDigits matches NHS numbers and dates, but no field name.
var longDigits = regexp.MustCompile(`[0-9]{4}`)

// reasonOf returns why the server rejected a line: the limit that it exceeds, or the error code and the invalid field.
// It omits the diagnostics, which may quote the line.
func reasonOf(failure *vertebrav1.Error) string {
	outcome := failure.GetOutcome()
	diagnostics := gjson.GetBytes(outcome, "issue.0.diagnostics").String()
	if whole := wholePattern.FindStringSubmatch(diagnostics); whole != nil {
		return whole[1]
	}
	if found := limitPattern.FindStringSubmatch(diagnostics); found != nil {
		return "the line has " + fhir.ExceededLimit(&fhir.SyntaxError{Reason: found[1]}).String()
	}
	if strings.HasSuffix(diagnostics, "of the person whose NHS number it has") {
		return "the details are not those of the NHS number's owner"
	}
	reason := gjson.GetBytes(outcome, "issue.0.details.coding.0.code").String()
	if reason == "" {
		reason = codes.Code(failure.GetCode()).String()
	}
	field := gjson.GetBytes(outcome, "issue.0.expression.0").String()
	if found := fieldPattern.FindStringSubmatch(diagnostics); field == "" && found != nil {
		field = found[1]
	}
	if field == "" || longDigits.MatchString(field) {
		return reason
	}
	if reason == "INVALID_VALUE" {
		return reason + " in " + field + causeOf(field, diagnostics)
	}
	return reason + " in " + field
}

// datePattern finds a value that is written as FHIR writes dates.
var datePattern = regexp.MustCompile(`'[0-9]{4}(?:-[0-9]{2}){0,2}(?:T[0-9]{2}(?::[0-9]{2}){2}[0-9.Z+:-]*)?' in field`)

// causeOf describes the valid values of fields that other systems often format differently.
func causeOf(field, diagnostics string) string {
	name, dated := field[strings.LastIndexAny(field, "/.")+1:], datePattern.MatchString(diagnostics)
	switch {
	case strings.HasPrefix(diagnostics, "Invalid value - the replacement character"):
		return ": an earlier conversion has replaced a letter with U+FFFD"
	case strings.HasPrefix(diagnostics, "Invalid value - text that was encoded twice"):
		return ": the text was encoded twice, as in Ã© for é"
	case strings.HasPrefix(diagnostics, "Invalid value - a malformed email"):
		return ": it is not an email address"
	case strings.Contains(field, "meta/security/") && name == "code":
		return ": an unknown security label may restrict the patient, so replace it with the confidentiality U, R or V"
	case name == "birthDate" && dated:
		return ": no such day, or in the future"
	case name == "deceasedDateTime" && dated:
		return ": no such day, in the future, or before the birth"
	case name == "deceasedBoolean":
		return ": it is true or false, and cannot be false beside a date of death"
	case name == "birthDate", name == "deceasedDateTime":
		return ": a date is written 1975-04-23"
	case name == "gender":
		return ": it is male, female, other or unknown"
	case field == "id", field == "resource/id":
		return ": it is no NHS number"
	}
	return ""
}
