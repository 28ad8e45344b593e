package demographics

import (
	"slices"
	"time"
	"unicode/utf8"

	"golang.org/x/text/language"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// The extensions that name a dispensing organisation.
const (
	extensionNominatedPharmacy  = ukCore + "NominatedPharmacy"
	extensionPreferredDispenser = ukCore + "PreferredDispenserOrganization"
	extensionApplianceSupplier  = ukCore + "MedicalApplianceSupplier"
)

// subExtension returns the extension within e that has the url.
func subExtension(e *fhir.Value, url string) *fhir.Value {
	return itemWithKey(e.Get("extension"), "url", url)
}

// codeOf returns valueCodeableConcept.coding[0].code.
func codeOf(e *fhir.Value) *fhir.Value {
	return e.Get("valueCodeableConcept").Get("coding").At(0).Get("code")
}

// checkExtension validates an added or changed extension. Those not listed here are read-only or unknown.
func (u *update) checkExtension(c *change) error {
	if err := c.checkParts(); err != nil {
		return err
	}
	switch url := c.after.Get("url"); url.Str() {
	case extensionNominatedPharmacy, extensionPreferredDispenser, extensionApplianceSupplier:
		identifier := c.after.Get("valueReference").Get("identifier")
		if err := checkODSIdentifier(identifier, c.at("valueReference/identifier")); err != nil {
			return err
		}
		return u.checkOpen(c.before.Get("valueReference").Get("identifier"), identifier)
	case extensionBirthPlace:
		return c.checkBirthPlace()
	case extensionNHSLanguage:
		return c.checkCommunication()
	case extensionPreference:
		return c.checkContactPreference()
	case extensionDeath:
		return u.checkDeathNotification(c)
	default:
		return invalidOrMissing(url, c.at("url"))
	}
}

// checkParts rejects a changed sub-extension that is repeated or has several codes. The other checks read only the
// first, so a formal death could otherwise hide behind an informal one.
func (c *change) checkParts() error {
	parts := c.after.Get("extension").List()
	for i, part := range parts {
		if slices.ContainsFunc(c.before.Get("extension").List(), func(was *fhir.Value) bool { return fhir.Equal(was, part) }) {
			continue
		}
		url, coding := part.Get("url"), part.Get("valueCodeableConcept").Get("coding")
		if slices.ContainsFunc(parts, func(other *fhir.Value) bool { return other != part && fhir.Equal(other.Get("url"), url) }) {
			return issues.InvalidUpdate("multiple extensions with url '" + fhir.Truncate(url.Str()) + "' cannot be added")
		}
		if len(coding.List()) > 1 {
			return issues.TooManyValues(pythonValue(coding), c.at(indexed("extension", i)+"/valueCodeableConcept/coding"))
		}
	}
	return nil
}

// checkBirthPlace requires a city, a district or a country code.
func (c *change) checkBirthPlace() error {
	place := c.after.Get("valueAddress")
	if place == nil || len(place.Properties) == 0 {
		return issues.MissingValue(c.at("valueAddress"))
	}
	for _, p := range place.Properties {
		known := p.Name == "city" || p.Name == "district" || p.Name == "country"
		if !known || !isText(p.Value) || p.Value.Text == "" {
			return issues.InvalidValue(valueText(p.Value), c.at("valueAddress/"+fhir.Truncate(p.Name)))
		}
	}
	if country := place.Get("country"); country != nil && !isCountry(country.Text) {
		return issues.InvalidValue(country.Text, c.at("valueAddress/country"))
	}
	return nil
}

// isCountry reports whether s is a current or former ISO 3166 alpha-3 code, or one of the numeric codes of PDS.
func isCountry(s string) bool {
	switch s {
	case "1", "2", "3", "4", "7", "9", "10":
		return true
	}
	region, err := language.ParseRegion(s)
	return err == nil && region.IsCountry() && region.ISO3() == s
}

// checkCommunication requires a language other than English. Once set, interpreterRequired cannot be removed.
func (c *change) checkCommunication() error {
	language := codeOf(subExtension(c.after, "language"))
	if !isLanguage(language.Str()) {
		return invalidOrMissing(language, c.at("language"))
	}
	required := subExtension(c.after, "interpreterRequired")
	if required == nil {
		if subExtension(c.before, "interpreterRequired") != nil {
			return issues.InvalidUpdate("interpreterRequired cannot be removed")
		}
		return nil
	}
	if v := required.Get("valueBoolean"); v == nil || v.Kind != fhir.KindBool {
		return invalidOrMissing(v, c.at("interpreterRequired"))
	}
	return nil
}

// isLanguage reports whether s is an ISO 639-1 code other than English, or one of the PDS codes q1 to q5 for sign
// languages and Braille.
func isLanguage(s string) bool {
	if len(s) != 2 || s == "en" {
		return false
	}
	if s[0] == 'q' && s[1] >= '1' && s[1] <= '5' {
		return true
	}
	base, err := language.ParseBase(s)
	return err == nil && base.String() == s
}

const maxContactTimesCharacters = 40

// checkContactPreference validates the format and method codes. Contact times require a method.
func (c *change) checkContactPreference() error {
	format := subExtension(c.after, "PreferredWrittenCommunicationFormat")
	method := subExtension(c.after, "PreferredContactMethod")
	times := subExtension(c.after, "PreferredContactTimes")
	if format == nil && method == nil && times == nil {
		return issues.MissingValue(c.at("extension"))
	}
	if code := codeOf(format); format != nil && !slices.Contains([]string{"11", "12", "13"}, code.Str()) {
		return invalidOrMissing(code, c.at("PreferredWrittenCommunicationFormat"))
	}
	if code := codeOf(method); method != nil && (len(code.Str()) != 1 || code.Text < "1" || code.Text > "8") {
		return invalidOrMissing(code, c.at("PreferredContactMethod"))
	}
	if times == nil {
		return nil
	}
	if method == nil {
		return issues.InvalidUpdate("a PreferredContactTimes requires a PreferredContactMethod")
	}
	text := times.Get("valueString")
	if absent(text) || !isText(text) || utf8.RuneCountInString(text.Text) > maxContactTimesCharacters {
		return invalidOrMissing(text, c.at("PreferredContactTimes"))
	}
	return nil
}

// checkDeathNotification validates the status and sets its effective date. Only a privileged caller may record a formal
// death.
func (u *update) checkDeathNotification(c *change) error {
	status := codeOf(subExtension(c.after, "deathNotificationStatus"))
	switch status.Str() {
	case deathInformal:
	case deathFormal:
		if !u.req.Caller.Privileged && deathCode(c.before) != deathFormal {
			return issues.ForbiddenUpdate("source not permitted to record a formal death notification")
		}
	case deathRemoved:
		return issues.UnsupportedValue(deathRemoved, c.at("deathNotificationStatus"))
	default:
		return invalidOrMissing(status, c.at("deathNotificationStatus"))
	}
	u.setEffective(c, status.Str())
	return nil
}

// setEffective sets systemEffectiveDate to the time at which the status last changed, ignoring the client's value.
func (u *update) setEffective(c *change, status string) {
	const url = "systemEffectiveDate"
	date := effectiveDate(u.req.Now)
	if was := subExtension(c.before, url); was != nil && deathCode(c.before) == status {
		date = was.Clone()
	}
	parts := c.after.Get("extension")
	if i := slices.Index(parts.Items, subExtension(c.after, url)); i >= 0 {
		parts.Items[i] = date
		return
	}
	parts.Items = append(parts.Items, date)
}

func effectiveDate(now time.Time) *fhir.Value {
	return fhir.Object("url", "systemEffectiveDate", "valueDateTime", string(fhir.AppendTimestamp(nil, now)))
}
