package demographics

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/index"
)

// seedForm normalises a Patient from another server to the stored form, and reports the first field that it cannot
// interpret. A Patient in the stored form is unchanged.
type seedForm struct {
	*Seed
	patient *fhir.Value
	// at prefixes the paths in error messages: "" or "resource/".
	at string
	// now determines which periods have ended. If it is zero, none has.
	now time.Time
}

// isNHSNumberSystem reports whether system is a current or legacy name of the NHS number system.
func isNHSNumberSystem(system string) bool {
	switch system {
	case "https://fhir.nhs.uk/Id/nhs-number", "https://fhir.nhs.uk/id/nhs-number", "http://fhir.nhs.net/Id/nhs-number",
		"urn:oid:2.16.840.1.113883.2.1.4.1":
		return true
	}
	return false
}

// readNumber takes the NHS number from the ID or from an identifier. If both have one, they must agree.
func (f seedForm) readNumber() error {
	id, identifiers := f.patient.Get("id"), f.patient.Get("identifier")
	number, isNumber := fhir.ReadNumber(id.Str())
	place, named := numberPlace(identifiers)
	identifier := identifiers.At(place)
	if value := identifier.Get("value"); value != nil {
		same, ok := fhir.ReadNumber(value.Str())
		switch {
		case !isNumber && !named:
			return seedError(id, f.at+"id")
		case !ok || isNumber && same != number:
			return seedError(value, f.at+indexed("identifier", place)+"/value")
		}
		number, isNumber = same, true
		value.Text = string(number)
	}
	if !isNumber {
		return seedError(id, f.at+"id")
	}
	f.number = number
	for _, i := range identifiers.List() {
		if i.Get("system").Str() == ownIDSystem {
			f.ownID = i.Get("value").Str()
		}
	}
	if id.Str() != string(number) {
		f.patient.Set("id", fhir.NewString(string(number)))
	}
	putNumberFirst(f.patient, number)
	return nil
}

// numberPlace returns the index of the identifier that is meant for the NHS number, or -1. That is the current one with
// its system, or else a first one without a system.
func numberPlace(identifiers *fhir.Value) (place int, named bool) {
	place = slices.IndexFunc(identifiers.List(), func(i *fhir.Value) bool {
		return isNHSNumberSystem(i.Get("system").Str()) && i.Get("use").Str() != "old"
	})
	if place < 0 && identifiers.At(0) != nil && absent(identifiers.At(0).Get("system")) {
		return 0, false
	}
	return place, place >= 0
}

// putNumberFirst makes the NHS number the first identifier of a Patient, where national clients read it.
func putNumberFirst(patient *fhir.Value, n fhir.Number) {
	identifiers := patient.Get("identifier")
	if identifiers == nil {
		// Its place must not depend on whether a load or a repair adds it, so that both give the same bytes.
		identifiers = fhir.NewArray()
		afterID := 1 + slices.IndexFunc(patient.Properties, func(p fhir.Property) bool { return p.Name == "id" })
		element := fhir.Property{Name: "identifier", Value: identifiers}
		patient.Properties = slices.Insert(patient.Properties, afterID, element)
	}
	place, named := numberPlace(identifiers)
	identifier := identifiers.At(place)
	switch value := identifier.Get("value"); {
	case named && value == nil:
		identifier.Set("value", fhir.NewString(string(n)))
	case named:
	case value != nil && value.Str() == string(n):
		identifier.SetFirst("system", fhir.NewString(people.NumberSystem))
	default:
		identifiers.Items = slices.Insert(identifiers.Items, 0, newIdentifier(people.NumberSystem, string(n)))
		return
	}
	if place > 0 {
		identifiers.Items = slices.Insert(slices.Delete(identifiers.Items, place, place+1), 0, identifier)
	}
}

// readLinks interprets a replaced-by link as a merge.
func (f seedForm) readLinks() error {
	for i, link := range f.patient.Get("link").List() {
		if link.Get("type").Str() != "replaced-by" || f.status.State == people.Superseded {
			continue
		}
		other := link.Get("other")
		reference, _, _ := strings.Cut(other.Get("reference").Str(), "/_history/")
		by, ok := fhir.ReadNumber(reference[strings.LastIndexByte(reference, '/')+1:])
		if !ok {
			by, ok = fhir.ReadNumber(other.Get("identifier").Get("value").Str())
		}
		if !ok || by == f.number {
			return seedError(other, f.at+indexed("link", i)+"/other")
		}
		f.status = people.Status{State: people.Superseded, MergedInto: by}
	}
	return nil
}

// normalise converts the fields to their stored form.
func (f seedForm) normalise() error {
	for _, step := range normaliseSteps {
		if err := step(f); err != nil {
			return err
		}
	}
	dropNulls(f.patient)
	if err := f.conform(); err != nil {
		return err
	}
	f.nameUses()
	return nil
}

var normaliseSteps = [...]func(seedForm) error{
	seedForm.readSecurity, seedForm.checkEncoding, seedForm.readOrder, seedForm.checkLifeDates, seedForm.readDeath,
	seedForm.readNames, seedForm.readAddresses, seedForm.readTelecom,
}

// itemPath is the path of a list item. It is formatted only for an error.
type itemPath struct {
	at, list string
	index    int
}

func (p itemPath) member(name string) string { return p.at + indexed(p.list, p.index) + "/" + name }

func (f seedForm) readOrder() error {
	const member = "multipleBirthInteger"
	order := f.patient.Get(member)
	if isString(order) {
		if _, err := strconv.ParseUint(order.Text, 10, 8); err == nil {
			order.Kind = fhir.KindNumber
			order.Text = strings.TrimLeft(order.Text[:len(order.Text)-1], "0") + order.Text[len(order.Text)-1:]
		}
	}
	if !absent(order) && order.Kind != fhir.KindNumber {
		return seedError(order, f.at+member)
	}
	return nil
}

// checkLifeDates rejects impossible dates of birth and death, and a date of death for a patient who is stated to be alive.
func (f seedForm) checkLifeDates() error {
	birth, death := f.patient.Get("birthDate"), f.patient.Get("deceasedDateTime")
	birthFault, deathFault := people.CheckLifeDates(birth.Str(), death.Str(), f.now)
	switch dead := f.patient.Get("deceasedBoolean"); {
	case birthFault != people.DatePossible:
		return seedError(birth, f.at+"birthDate")
	case deathFault != people.DatePossible:
		return seedError(death, f.at+"deceasedDateTime")
	case death != nil && dead != nil && dead.Text == "false":
		return seedError(dead, f.at+"deceasedBoolean")
	}
	return nil
}

// readDeath converts deceasedBoolean to an informal death notification.
func (f seedForm) readDeath() error {
	date, dead := f.patient.Get("deceasedDateTime"), f.patient.Get("deceasedBoolean")
	if notification := deathNotification(f.patient); notification != nil {
		f.alive = deathCode(notification) == deathRemoved
	}
	if dead == nil {
		return nil
	}
	f.alive = f.alive || dead.Text == "false"
	if !absent(dead) && dead.Kind != fhir.KindBool {
		return seedError(dead, f.at+"deceasedBoolean")
	}
	if dead.Text == "true" && date == nil && deathNotification(f.patient) == nil {
		extensions := f.patient.Get("extension")
		if extensions == nil {
			extensions = fhir.NewArray()
			f.patient.Set("extension", extensions)
		}
		extensions.Items = append(extensions.Items, informalDeath())
	}
	f.patient.Delete("deceasedBoolean")
	f.patient.Delete("_deceasedBoolean")
	return nil
}

// informalDeath returns the notification of a death that no registrar has confirmed.
func informalDeath() *fhir.Value {
	coding := fhir.Object("system", "https://fhir.hl7.org.uk/CodeSystem/UKCore-DeathNotificationStatus", "version", "1.0.0", "code", deathInformal,
		"display", "Informal - death notice received via an update from a local NHS Organisation such as GP or Trust")
	return fhir.Object("url", extensionDeath, "extension", fhir.NewArray(fhir.Object("url", "deathNotificationStatus",
		"valueCodeableConcept", fhir.Object("coding", fhir.NewArray(coding)))))
}

func (f seedForm) readNames() error {
	names := f.patient.Get("name")
	for i, name := range names.List() {
		at := itemPath{f.at, "name", i}
		if family := name.Get("family"); isArray(family) { // as in DSTU2
			if err := readList(name, "family", at); err != nil {
				return err
			}
			words := make([]string, len(family.Items))
			for i, word := range family.Items {
				words[i] = word.Text
			}
			name.Set("family", fhir.NewString(strings.Join(words, " ")))
		}
		if err := readText(name, "family", at, index.NormaliseInput); err != nil {
			return err
		}
		for _, member := range [...]string{"given", "prefix", "suffix"} {
			if err := readList(name, member, at); err != nil {
				return err
			}
		}
		if absent(name.Get("family")) && absent(name.Get("given")) && !absent(name.Get("text")) {
			return issues.MissingValue(at.member("family"))
		}
	}
	f.register.History.Name = f.takeEnded(names, f.register.History.Name, "old", "maiden") // these stay in the Patient
	return nil
}

// nameUses supplies a missing usual name from the official name or one without a use, and a missing home address from
// one without a use.
func (f seedForm) nameUses() {
	nameUse(f.patient.Get("name").List(), "usual", "official", "")
	nameUse(f.patient.Get("address").List(), "home", "")
}

func (f seedForm) readAddresses() error {
	addresses := f.patient.Get("address")
	for i, address := range addresses.List() {
		at := itemPath{f.at, "address", i}
		if err := readText(address, "postalCode", at, strings.TrimSpace); err != nil {
			return err
		}
		if lines := address.Get("line"); isString(lines) {
			address.Set("line", fhir.NewArray(lines))
		} else if !absent(lines) && (!isArray(lines) || slices.ContainsFunc(lines.Items, notText)) {
			return seedError(lines, at.member("line"))
		}
		// Empty lines are common, and dropping them here spares the Patient the slower repair in conform.
		if lines := address.Get("line"); isArray(lines) && address.Get("_line") == nil {
			lines.Items = slices.DeleteFunc(lines.Items, func(line *fhir.Value) bool { return line.Text == "" })
		}
	}
	f.register.History.Address = f.takeEnded(addresses, f.takeOld(addresses, f.register.History.Address))
	return nil
}

// notText reports whether v is neither a string nor null.
func notText(v *fhir.Value) bool { return v.Kind != fhir.KindNull && !isString(v) }

func (f seedForm) readTelecom() error {
	telecom := f.patient.Get("telecom")
	for i, point := range telecom.List() {
		if err := readText(point, "value", itemPath{f.at, "telecom", i}, strings.TrimSpace); err != nil {
			return err
		}
	}
	if err := f.readEmails(telecom, "telecom"); err != nil {
		return err
	}
	f.register.History.Telecom = f.takeEnded(telecom, f.takeOld(telecom, f.register.History.Telecom))
	for i, contact := range f.patient.Get("contact").List() {
		if err := f.readEmails(contact.Get("telecom"), indexed("contact", i)+"/telecom"); err != nil {
			return err
		}
	}
	return nil
}

// readEmails omits remarks such as "no email" from a list of contact points, and rejects a malformed current address.
func (f seedForm) readEmails(telecom *fhir.Value, path string) error {
	for i := len(telecom.List()) - 1; i >= 0; i-- {
		point := telecom.Items[i]
		value := point.Get("value")
		switch {
		case point.Get("system").Str() != "email", !isString(value), isEmail(strings.TrimSpace(value.Text)):
		case !strings.ContainsAny(value.Text, "@."):
			telecom.Items = slices.Delete(telecom.Items, i, i+1)
		case point.Get("use").Str() != "old" && !isOver(point, f.now):
			return issues.NewIssue(issues.CodeInvalidValue,
				"Invalid value - a malformed email address is in field '"+f.at+indexed(path, i)+"/value'")
		}
	}
	return nil
}

// isOver reports whether an item's period has ended.
func isOver(item *fhir.Value, now time.Time) bool {
	return hasEnded(item.Get("period").Get("end").Str(), now)
}

// hasEnded reports whether a period with the given inclusive end is over. Nothing is over if now is zero.
func hasEnded(end string, now time.Time) bool {
	return !now.IsZero() && calendar.HasEnded(end, now)
}

// takeOld moves the items whose use is "old" to the history.
func (f seedForm) takeOld(list *fhir.Value, history []json.RawMessage) []json.RawMessage {
	return take(list, history, func(item *fhir.Value) bool { return item.Get("use").Str() == "old" })
}

// takeEnded moves the items that have ended to the history, unless their use is in stay. If no current item would
// remain, it moves nothing, because the last known value is still the best one.
func (f seedForm) takeEnded(list *fhir.Value, history []json.RawMessage, stay ...string) []json.RawMessage {
	former := func(item *fhir.Value) bool { return slices.Contains(stay, item.Get("use").Str()) }
	if !slices.ContainsFunc(list.List(), func(item *fhir.Value) bool { return !former(item) && !isOver(item, f.now) }) {
		return history
	}
	return take(list, history, func(item *fhir.Value) bool { return !former(item) && isOver(item, f.now) })
}

// take moves items from a list into a history.
func take(list *fhir.Value, history []json.RawMessage, ended func(*fhir.Value) bool) []json.RawMessage {
	if !slices.ContainsFunc(list.List(), ended) {
		return history
	}
	list.Items = slices.DeleteFunc(slices.Clone(list.Items), func(item *fhir.Value) bool {
		if !ended(item) {
			return false
		}
		history = append(history, item.JSON())
		return true
	})
	return newest(history)
}

// nameUse ensures, if possible, that an item has the wanted use. It relabels the first item that has one of the other
// uses, which are in order of preference.
func nameUse(items []*fhir.Value, wanted string, others ...string) {
	if ofUse(items, wanted) != nil {
		return
	}
	for _, use := range others {
		if item := ofUse(items, use); item != nil {
			item.Set("use", fhir.NewString(wanted))
			return
		}
	}
}

// ofUse returns the first item of that use, or nil.
func ofUse(items []*fhir.Value, use string) *fhir.Value {
	for _, item := range items {
		if item.Get("use").Str() == use {
			return item
		}
	}
	return nil
}

// readText normalises a string field.
func readText(item *fhir.Value, member string, at itemPath, tidy func(string) string) error {
	v := item.Get(member)
	if absent(v) {
		return nil
	}
	if !isString(v) {
		return seedError(v, at.member(member))
	}
	v.Text = tidy(v.Text)
	return nil
}

// readList normalises a list of names, and wraps a single string in a list.
func readList(item *fhir.Value, member string, at itemPath) error {
	v := item.Get(member)
	if isString(v) {
		v = fhir.NewArray(v)
		item.Set(member, v)
	}
	if absent(v) {
		return nil
	}
	if !isArray(v) {
		return seedError(v, at.member(member))
	}
	for _, text := range v.Items {
		if notText(text) {
			return seedError(text, at.member(member))
		}
		text.Text = index.NormaliseInput(text.Text)
	}
	return nil
}

// dropNulls removes nulls and empty arrays, which FHIR forbids. It keeps the nulls that align an array with its
// extensions, such as given with _given.
func dropNulls(v *fhir.Value) {
	null := func(item *fhir.Value) bool { return item.Kind == fhir.KindNull }
	empty := func(p fhir.Property) bool { return null(p.Value) || isArray(p.Value) && len(p.Value.Items) == 0 }
	for _, p := range v.Properties {
		if slices.ContainsFunc(p.Value.Items, null) && !strings.HasPrefix(p.Name, "_") && v.Get("_"+p.Name) == nil {
			p.Value.Items = slices.DeleteFunc(p.Value.Items, null)
		}
		dropNulls(p.Value)
	}
	for _, item := range v.Items {
		dropNulls(item)
	}
	if slices.ContainsFunc(v.Properties, empty) {
		v.Properties = slices.DeleteFunc(v.Properties, empty)
	}
}
