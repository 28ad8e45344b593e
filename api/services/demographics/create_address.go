package demographics

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// The extensions that are recognised in a new Patient.
const (
	extensionAuthority   = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority"
	extensionAddressKey  = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-AddressKey"
	extensionNHSLanguage = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NHSCommunication"
	extensionPreference  = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-ContactPreference"
	extensionBirthPlace  = "http://hl7.org/fhir/StructureDefinition/patient-birthPlace"
	extensionDeath       = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-DeathNotificationStatus"
)

const reasonLines = "address lines 1 and 4 or 2 and 4 must be completed as a minimum"

func (f form) checkAddresses() error {
	for i, address := range f.patient.Get("address").List() {
		if err := f.checkAddress(address, "address/"+strconv.Itoa(i)); err != nil {
			return err
		}
	}
	return nil
}

func (f form) checkAddress(address *fhir.Value, path string) error {
	switch use := address.Get("use"); use.Str() {
	case "home", "temp", "billing":
	case "":
		return f.missing(path + "/use")
	default:
		return f.invalid(use, path+"/use")
	}
	if err := f.checkPeriod(address.Get("period"), path+"/period", false); err != nil {
		return err
	}
	if code := address.Get("postalCode"); code != nil && (!isText(code) || utf8.RuneCountInString(code.Text) > maxPostcode) {
		return f.invalid(code, path+"/postalCode")
	}
	if err := f.checkLines(address, path); err != nil {
		return err
	}
	for i, e := range address.Get("extension").List() {
		at := path + "/extension/" + strconv.Itoa(i)
		if !isObject(e) {
			return f.invalid(e, at)
		}
		if absent(e.Get("extension")) {
			return f.missing(at + "/extension")
		}
	}
	return nil
}

func (f form) checkLines(address *fhir.Value, path string) error {
	lines := address.Get("line")
	wrong := func(line *fhir.Value) bool { return line.Kind != fhir.KindNull && !isText(line) }
	if lines != nil && (!isArray(lines) || slices.ContainsFunc(lines.Items, wrong)) {
		return f.invalid(lines, path+"/line")
	}
	if len(lines.List()) > maxLines {
		return tooManyValues(lines, f.at+path+"/line", maxLines)
	}
	if linesComplete(lines) || addressedByKey(address) {
		return nil
	}
	return issues.InvalidCreate(reasonLines)
}

// townLine is the position of the town among an address's lines, counted from 1.
const townLine = 4

// linesComplete reports whether an address has a building and a town. The building is line 1 or 2, and the town line 4.
// A read omits blank lines, as national clients do, so the last of two or three lines without a blank one is the town.
func linesComplete(lines *fhir.Value) bool {
	if count := len(lines.List()); count < townLine {
		return count > 1 && !slices.ContainsFunc(lines.Items, isBlankLine)
	}
	return hasBuilding(lines) && !isBlankLine(lines.At(townLine-1))
}

func hasBuilding(lines *fhir.Value) bool {
	return !isBlankLine(lines.At(0)) || !isBlankLine(lines.At(1))
}

func isBlankLine(line *fhir.Value) bool { return strings.TrimSpace(line.Str()) == "" }

// addressedByKey reports whether an address needs no lines, because it has a postcode with a PAF key or a pseudo
// postcode such as that for no fixed abode.
func addressedByKey(address *fhir.Value) bool {
	code := normalisePostcode(address.Get("postalCode").Str())
	if strings.HasPrefix(code, "zz99") {
		return true
	}
	for _, e := range address.Get("extension").List() {
		for _, part := range e.Get("extension").List() {
			if part.Get("valueCoding").Get("code").Str() == "PAF" && code != "" {
				return true
			}
		}
	}
	return false
}

// checkAuthority requires a valid registering authority.
func (f form) checkAuthority() error {
	for i, e := range f.patient.Get("extension").List() {
		if e.Get("url").Str() != extensionAuthority {
			continue
		}
		path := "extension/" + strconv.Itoa(i) + "/extension"
		kind, organisation := "", ""
		for _, part := range e.Get("extension").List() {
			switch part.Get("url").Str() {
			case "registeringAuthorityType":
				kind = part.Get("valueCodeableConcept").Get("coding").At(0).Get("code").Str()
			case "organisationIdentifier":
				organisation = part.Get("valueString").Str()
			}
		}
		switch {
		case kind == "":
			return f.missing(path + "/registeringAuthorityType")
		case kind != "1" && (len(kind) != 1 || kind[0] < 'a' || kind[0] > 'x'):
			return issues.InvalidValue(kind, f.at+path+"/registeringAuthorityType")
		case organisation == "":
			return f.missing(path + "/organisationIdentifier")
		case len(organisation) < 2 || len(organisation) > 15:
			return issues.InvalidValue(organisation, f.at+path+"/organisationIdentifier")
		}
		return nil
	}
	missing := issues.MissingValue(f.at + "extension")
	missing.Diagnostics += " with the url " + extensionAuthority
	return missing
}

// checkAsUpdate validates each list item as if a PATCH had added it. Otherwise a record could be created with items
// that a later update would reject.
func (f form) checkAsUpdate() error {
	u := &update{req: PatchRequest{Now: f.now}, tree: storedForm(f), before: fhir.NewObject(), origins: map[*fhir.Value]*fhir.Value{}}
	for _, list := range baseLists() {
		items := u.tree.Get(list).List()
		for i, item := range f.patient.Get(list).List() {
			if len(items) == 0 || list == "extension" && f.keptExtension(item) == nil {
				continue
			}
			if lines := items[0].Get("line"); lines != nil {
				u.origins[lines] = lines // checkLines checked their positions before blank lines were dropped
			}
			u.changes = append(u.changes, change{list: list, path: f.at + indexed(list, i), after: items[0], whole: true})
			items = items[1:]
		}
	}
	// Report the errors as those of a create request.
	err := u.checkItems()
	var issue *fhir.Issue
	if errors.As(err, &issue) {
		if reason, found := strings.CutPrefix(issue.Diagnostics, issues.InvalidUpdate("").Diagnostics); found {
			return issues.InvalidCreate(reason)
		}
	}
	return err
}

// checkMembers rejects unknown fields. It runs last, so that missing fields are reported first.
func (f form) checkMembers() error {
	if kind := f.patient.Get("resourceType"); kind != nil && kind.Str() != "Patient" {
		return f.invalid(kind, "resourceType")
	}
	var unknown []string
	for _, p := range f.patient.Properties {
		switch strings.TrimPrefix(p.Name, "_") {
		case "resourceType", "id", "meta", "implicitRules", "language", "text", "contained", "extension",
			"modifierExtension", "identifier", "active", "name", "telecom", "gender", "birthDate",
			"deceasedBoolean", "deceasedDateTime", "address", "maritalStatus", "multipleBirthBoolean",
			"multipleBirthInteger", "photo", "contact", "communication", "generalPractitioner",
			"managingOrganization", "link": // the fields of a FHIR Patient
		default:
			unknown = append(unknown, fhir.Truncate(p.Name))
		}
	}
	if len(unknown) > 0 {
		return issues.AdditionalProperties(unknown[:min(len(unknown), maxListItems)]...)
	}
	return nil
}
