package demographics

import (
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

func indexed(list string, i int) string { return list + "/" + strconv.Itoa(i) }

func (u *update) checkTelecom(c *change) error {
	if c.before != nil && (c.touched("system") || c.touched("use")) {
		return issues.InvalidUpdate("system and use of an existing telecom cannot be changed")
	}
	if err := c.missing("system", "value", "use"); err != nil {
		return err
	}
	if err := c.checkCode("system", "phone", "fax", "email", "other"); err != nil {
		return err
	}
	if err := c.checkCode("use", "home", "work", "temp", "mobile"); err != nil {
		return err
	}
	if c.touched("value") && c.after.Get("system").Str() == "email" && !isEmail(c.after.Get("value").Str()) {
		return issues.InvalidValue(c.after.Get("value").Str(), c.at("value"))
	}
	for i, e := range c.after.Get("extension").List() {
		if url := e.Get("url"); c.touched("extension") && url.Str() != ukCore+"OtherContactSystem" {
			return invalidOrMissing(url, c.at(indexed("extension", i)+"/url"))
		}
	}
	return u.checkPeriod(c, true)
}

// checkContact accepts only emergency contacts, whose contact points have no use.
func (u *update) checkContact(c *change) error {
	if err := c.missing("relationship", "telecom"); err != nil {
		return err
	}
	if c.touched("relationship") {
		codings := c.after.Get("relationship").At(0).Get("coding")
		code := codings.At(0).Get("code")
		if len(c.after.Get("relationship").Items) != 1 || len(codings.List()) != 1 || code.Str() != "C" {
			return invalidOrMissing(code, c.at("relationship/0/coding/0/code"))
		}
	}
	if c.touched("telecom") {
		for i, point := range c.after.Get("telecom").List() {
			at := c.at(indexed("telecom", i))
			if stray := unknownField(point, "system", "value", "extension"); stray != "" {
				return additionalMember(stray)
			}
			switch system := point.Get("system"); system.Str() {
			case "phone", "email", "other":
			default:
				return invalidOrMissing(system, at+"/system")
			}
			value := point.Get("value")
			if absent(value) || !isText(value) || point.Get("system").Str() == "email" && !isEmail(value.Text) {
				return invalidOrMissing(value, at+"/value")
			}
		}
	}
	return u.checkPeriod(c, false)
}

// checkPractice validates a change of GP practice, which only a privileged caller may make.
func (u *update) checkPractice(c *change) error {
	if !u.req.Caller.Privileged {
		return issues.ForbiddenUpdate("source not permitted to update 'generalPractitioner'")
	}
	if c.after == nil {
		return nil
	}
	if err := c.missing("type", "identifier"); err != nil {
		return err
	}
	if err := c.checkCode("type", "Organization"); err != nil {
		return err
	}
	identifier := c.after.Get("identifier")
	if err := checkODSIdentifier(identifier, c.at("identifier")); err != nil {
		return err
	}
	if identifier.Get("period").Get("end") != nil {
		return issues.InvalidUpdate("an end date can not be provided on a general practitioner")
	}
	return u.checkOpen(c.before.Get("identifier"), identifier)
}

// checkOpen rejects a valid ODS identifier that newly names a closed organisation.
func (u *update) checkOpen(before, after *fhir.Value) error {
	code := after.Get("value").Str()
	unchanged := strings.EqualFold(code, before.Get("value").Str()) && before.Get("period").Get("end") == nil
	if u.req.IsClosed == nil || unchanged {
		return nil
	}
	closed, err := u.req.IsClosed(code)
	if err == nil && closed {
		return issues.InvalidUpdate("the organisation " + code + " has closed")
	}
	return err
}

// checkODSIdentifier requires an ODS code. The system is optional, but must be that of ODS if present.
func checkODSIdentifier(identifier *fhir.Value, at string) error {
	if system := identifier.Get("system"); system != nil && system.Str() != "https://fhir.nhs.uk/Id/ods-organization-code" {
		return issues.InvalidValue(valueText(system), at+"/system")
	}
	if code := identifier.Get("value"); !isODSCode(code.Str()) {
		return invalidOrMissing(code, at+"/value")
	}
	return nil
}

// isODSCode reports whether s consists of three to ten letters and digits.
func isODSCode(s string) bool {
	for i := range len(s) {
		c := s[i]
		if (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return len(s) >= 3 && len(s) <= 10
}
