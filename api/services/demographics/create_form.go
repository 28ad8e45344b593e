package demographics

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// The limits of a new person's lists and texts (contract 1.8; those of lists ours).
const (
	maxGivenNames      = 5
	maxNameCharacters  = 35
	maxLines           = 5
	maxTextCharacters  = 100
	maxPostcode        = 8
	maxListItems       = 10
	minEmailCharacters = 7
	maxEmailCharacters = 89
)

// form is a Patient that somebody filled in, and where in the request it stands.
type form struct {
	patient *fhir.Value
	// at begins the path of every diagnostics: "" or "entry/0/resource/".
	at  string
	now time.Time
	// extensions are the urls of those that are kept.
	extensions []string
}

// check returns what is wrong with the form first, in the order of contract 1.10:
// what is missing, then shapes, gender and date, then what the values say.
func (f form) check() error {
	for _, name := range f.patient.Get("name").List() {
		typedName(name)
	}
	for _, rule := range []func() error{
		f.checkShapes, f.checkGender, f.checkBirthDate,
		f.checkName, f.checkAddresses, f.checkLists, f.checkAuthority, f.checkAsUpdate, f.checkOrder, f.checkMembers,
	} {
		if err := rule(); err != nil {
			return err
		}
	}
	return nil
}

func (f form) missing(path string) error { return issues.MissingValue(f.at + path) }

// invalid names a value: a string as it is, anything else as Python writes it.
func (f form) invalid(v *fhir.Value, path string) error {
	return issues.InvalidValue(valueText(v), f.at+path)
}

func valueText(v *fhir.Value) string {
	if v.Kind == fhir.KindString {
		return v.Text
	}
	return pythonValue(v)
}

// absent reports whether there is nothing: no member, null, a blank text or an empty list.
func absent(v *fhir.Value) bool {
	return v == nil || v.Kind == fhir.KindNull ||
		(v.Kind == fhir.KindString && strings.TrimSpace(v.Text) == "") || (v.Kind == fhir.KindArray && len(v.Items) == 0)
}

// strayMember returns the first member of v that is none of the given ones, "" for none.
func strayMember(v *fhir.Value, members ...string) string {
	for _, p := range v.Properties {
		if !slices.Contains(members, p.Name) {
			return fhir.Shortened(p.Name)
		}
	}
	return ""
}

// isObject and isArray may be asked of nil.
func isObject(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindObject }
func isArray(v *fhir.Value) bool  { return v != nil && v.Kind == fhir.KindArray }
func isString(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindString }

// checkShapes: what every person has is there, the addresses are objects with a period, and the name is one with lists of
// texts.
func (f form) checkShapes() error {
	for _, name := range []string{"name", "address", "gender", "birthDate"} {
		if absent(f.patient.Get(name)) {
			return f.missing(name)
		}
	}
	addresses, names := f.patient.Get("address"), f.patient.Get("name")
	if !isArray(addresses) {
		return f.invalid(addresses, "address")
	}
	for i, address := range addresses.Items {
		path := indexed("address", i)
		if !isObject(address) {
			return f.invalid(address, path)
		}
		if absent(address.Get("period")) {
			return f.missing(path + "/period")
		}
	}
	if !isArray(names) {
		return f.invalid(names, "name")
	}
	if !isObject(names.At(0)) {
		return f.invalid(names.At(0), "name/0")
	}
	for _, member := range []string{"given", "prefix", "suffix"} {
		v := names.At(0).Get(member)
		if v == nil {
			continue
		}
		if !isArray(v) || slices.ContainsFunc(v.Items, func(one *fhir.Value) bool { return !isString(one) }) {
			return f.invalid(v, "name/0/"+member)
		}
	}
	return nil
}

// checkGender refuses what cannot be recorded of a newcomer: other is read only.
func (f form) checkGender() error {
	gender := f.patient.Get("gender")
	switch gender.Str() {
	case "male", "female", "unknown":
		return nil
	}
	return f.invalid(gender, "gender")
}

func (f form) checkBirthDate() error {
	date := f.patient.Get("birthDate")
	day, ok := fhir.ParseDay(date.Str())
	if !ok || day.After(fhir.BritishTime(f.now)) {
		return f.invalid(date, "birthDate")
	}
	return nil
}

func (f form) checkName() error {
	list := f.patient.Get("name")
	if len(list.Items) > 1 {
		return issues.TooManyValues(pythonValue(list), f.at+"name")
	}
	name := list.At(0)
	if absent(name.Get("use")) {
		return f.missing("name/0/use")
	}
	if name.Get("use").Str() != "usual" {
		return f.invalid(name.Get("use"), "name/0/use")
	}
	if given := name.Get("given"); given != nil && len(given.Items) > maxGivenNames {
		return issues.TooManyValues(pythonValue(given), f.at+"name/0/given")
	}
	family := name.Get("family")
	if absent(family) {
		return f.missing("name/0/family")
	}
	if !nameText(family) {
		return f.invalid(family, "name/0/family")
	}
	for _, member := range []string{"given", "prefix", "suffix"} {
		if bad := badNameText(name, member); bad != nil {
			return f.invalid(bad, "name/0/"+member)
		}
	}
	period := name.Get("period")
	if period == nil {
		return nil
	}
	if !isObject(period) {
		return f.invalid(period, "name/0/period")
	}
	if !absent(period.Get("end")) {
		return issues.InvalidCreate("An end date can not be provided on usual name")
	}
	return f.checkPeriod(period, "name/0/period", true)
}

// badNameText returns the first text of a member that no name may have there, nil when
// all are right. Blank ones are dropped when the name is stored.
func badNameText(name *fhir.Value, member string) *fhir.Value {
	for _, text := range name.Get(member).List() {
		if !nameText(text) || member == "suffix" && !absent(text) && (text.Text[0] < 'A' || text.Text[0] > 'Z') {
			return text
		}
	}
	return nil
}

func nameText(v *fhir.Value) bool {
	return isString(v) && utf8.RuneCountInString(v.Text) <= maxNameCharacters &&
		!strings.ContainsFunc(v.Text, func(r rune) bool { // the code points of contract 1.9.3
			switch {
			case r == ' ', r == '\'', r == '-', r == '.',
				'0' <= r && r <= '9', 'A' <= r && r <= 'Z', 'a' <= r && r <= 'z',
				192 <= r && r <= 214, 216 <= r && r <= 246, 248 <= r && r <= 383:
				return false
			}
			return true
		})
}

// checkPeriod reads a period: a start, and an end not before it. A start that is
// yet to come is right for an address only (contract 1.9.3).
func (f form) checkPeriod(period *fhir.Value, path string, begun bool) error {
	if !isObject(period) {
		return f.invalid(period, path)
	}
	if stray := strayMember(period, "start", "end"); stray != "" {
		return issues.AdditionalProperties(stray)
	}
	start, end := period.Get("start"), period.Get("end")
	if absent(start) {
		return f.missing(path + "/start")
	}
	from, ok := fhir.ParseDateTime(start.Str())
	if !ok || begun && from.IsFuture(f.now) {
		return f.invalid(start, path+"/start")
	}
	if absent(end) {
		return nil
	}
	to, ok := fhir.ParseDateTime(end.Str())
	if !ok || to.EndsBefore(from) {
		return f.invalid(end, path+"/end")
	}
	return nil
}

// checkLists: the lists that may be absent are lists of objects, within bounds. An email has its own words.
func (f form) checkLists() error {
	for _, name := range []string{"telecom", "contact", "address"} {
		list := f.patient.Get(name)
		if list != nil && !isArray(list) {
			return f.invalid(list, name)
		}
		if len(list.List()) > maxListItems {
			return issues.TooManyValues(pythonValue(list), f.at+name)
		}
		for i, item := range list.List() {
			if !isObject(item) {
				return f.invalid(item, indexed(name, i))
			}
			for _, point := range append([]*fhir.Value{item}, item.Get("telecom").List()...) {
				value := point.Get("value")
				if point.Get("system").Str() == "email" && !absent(value) && isText(value) && !isEmail(value.Text) {
					return issues.InvalidCreate("email format is invalid")
				}
			}
		}
	}
	return nil
}

// checkOrder reads the order of birth: 1 to 7, 8 not applicable, 9 not known.
func (f form) checkOrder() error {
	order := f.patient.Get("multipleBirthInteger")
	if order == nil || wholeBetween(order, 1, 9) {
		return nil
	}
	return f.invalid(order, "multipleBirthInteger")
}

// isEmail asks for what every address has: one @, something before it, a dotted
// domain behind it, no space. Stricter forms refused addresses that people have.
func isEmail(s string) bool {
	name, domain, found := strings.Cut(s, "@")
	dot := strings.LastIndexByte(domain, '.')
	return found && name != "" && dot > 0 && dot < len(domain)-1 && !strings.ContainsAny(s, " \t\r\n,;") &&
		!strings.Contains(domain, "@") && minEmailCharacters <= len(s) && len(s) <= maxEmailCharacters
}

// pythonValue writes a JSON value as the service's error texts do, clipped to what
// an answer may repeat.
func pythonValue(v *fhir.Value) string { return fhir.Shortened(fhir.Python(v)) }
