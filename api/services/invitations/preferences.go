package invitations

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	channelExtension = "urn:vertebra:channel"
	// recallSystem is the system of the categories that are safety notices.
	recallSystem  = "urn:vertebra:recall"
	maxCategories = 50
)

// preferences are those stored under one NHS number.
type preferences struct {
	Declined []fhir.Coding `json:"declined,omitempty"`
	Channel  string        `json:"channel,omitempty"`
	Changed  time.Time     `json:"changed"`
	Version  uint64        `json:"version"`
	// Replaces holds the versions under the patient's other numbers that no longer count.
	Replaces map[fhir.Number]uint64 `json:"replaces,omitempty"`
}

var table = txn.Table[preferences]{ID: record.InvitationPreferences, KeepHistory: true}

func keyOf(n fhir.Number) record.Key { return table.Key(record.Subject(n), "") }

// guardKey returns the key of an empty record under a surviving number. An update under a merged number rewrites it
// before it is acknowledged, so that it conflicts with an invitation that was decided without it.
func guardKey(n fhir.Number) record.Key { return table.Key(record.Subject(n), "guard") }

func (p *preferences) declines(category fhir.Coding) bool {
	return slices.ContainsFunc(p.Declined, func(c fhir.Coding) bool {
		return c.System == category.System && c.Code == category.Code
	})
}

func (p *preferences) decline(categories ...fhir.Coding) {
	for _, category := range categories {
		if !p.declines(category) {
			p.Declined = append(p.Declined, category)
		}
	}
}

// byNumber holds the preferences under each of a patient's numbers, including those with version 0.
type byNumber map[fhir.Number]preferences

func (all byNumber) add(r record.Reader, under people.Holder) (err error) {
	all[under.Number], _, err = table.Get(r, keyOf(under.Number))
	return err
}

// combined returns the preferences that are in force. The channel is the one that was chosen last. The version is the
// highest among the surviving number's and those that have replaced it.
func (all byNumber) combined(survivor fhir.Number) preferences {
	numbers := slices.SortedFunc(maps.Keys(all), func(a, b fhir.Number) int {
		return cmp.Or(all[a].Changed.Compare(all[b].Changed), cmp.Compare(a, b))
	})
	sum := preferences{Version: all[survivor].Version}
	for _, n := range numbers {
		p := all[n]
		if _, replaces := p.Replaces[survivor]; replaces {
			sum.Version = max(sum.Version, p.Version)
		}
		replacedBy := func(other fhir.Number) bool { return all[other].Replaces[n] >= p.Version }
		if !slices.ContainsFunc(numbers, replacedBy) {
			sum.decline(p.Declined...)
			sum.Channel, sum.Changed = cmp.Or(p.Channel, sum.Channel), p.Changed
		}
	}
	return sum
}

// parse validates a Consent. It also returns the NHS number that the Consent names, if any.
func parse(body []byte) (p preferences, named fhir.Number, err error) {
	consent, err := rest.Parse(body, "Consent")
	if err != nil {
		return p, "", err
	}
	switch patient := consent.Get("patient"); {
	case consent.Get("status").Str() != "active":
		err = rest.Invalid("Consent.status must be active")
	case consent.Get("provision").Get("type").Str() != "permit":
		err = rest.Invalid("Consent.provision.type must be permit")
	case patient != nil:
		named, err = rest.ParseNumber(rest.Token(patient.Get("identifier")), "Consent.patient.identifier")
	}
	err = cmp.Or(err, p.readChannel(consent), p.readProvisions(consent),
		rest.CheckContent(consent, validate.Field{Path: "Consent.scope"}, validate.Field{Path: "Consent.category"}))
	return p, named, err
}

func (p *preferences) readChannel(consent *fhir.Value) error {
	for _, extension := range consent.Get("extension").List() {
		if extension.Get("url").Str() != channelExtension {
			continue
		}
		channel := extension.Get("valueCode").Str()
		if p.Channel != "" || !slices.Contains([]string{"letter", "email", "sms", "phone"}, channel) {
			return rest.Invalid("Consent.extension must have at most one channel: letter, email, sms or phone")
		}
		p.Channel = channel
	}
	return nil
}

func (p *preferences) readProvisions(consent *fhir.Value) error {
	for i, provision := range consent.Get("provision").Get("provision").List() {
		codings := provision.Get("code").At(0).Get("coding")
		first := codings.At(0)
		category := fhir.Coding{
			System: first.Get("system").Str(), Code: first.Get("code").Str(), Display: first.Get("display").Str(),
		}
		switch path := fmt.Sprintf("Consent.provision.provision[%d]", i); {
		case provision.Get("type").Str() != "deny":
			return rest.Invalid(path + ".type must be deny")
		case len(provision.Get("code").List()) != 1 || len(codings.List()) != 1 || category.System == "" || category.Code == "":
			return rest.Invalid(path + ".code must have one coding with a system and a code")
		case category.System == recallSystem:
			return rest.BusinessRule("A safety notice cannot be declined")
		case i == maxCategories:
			return rest.TooMany(maxCategories, "declined categories")
		}
		p.decline(category)
	}
	return nil
}

// response returns the preferences as the Consent of the patient with NHS number n.
func (p preferences) response(n fhir.Number) fhir.Response {
	concept := func(c fhir.Coding) *fhir.Value {
		coding := fhir.Object("system", c.System, "code", c.Code)
		if c.Display != "" {
			coding.Set("display", fhir.NewString(c.Display))
		}
		return fhir.Object("coding", fhir.Array(coding))
	}
	var changed, extensions, provisions *fhir.Value
	if !p.Changed.IsZero() {
		changed = rest.Instant(p.Changed)
	}
	if p.Channel != "" {
		extensions = fhir.Array(fhir.Object("url", channelExtension, "valueCode", p.Channel))
	}
	for _, category := range p.Declined {
		denial := fhir.Object("type", "deny", "code", fhir.Array(concept(category)))
		provisions = fhir.NewArray(append(provisions.List(), denial)...)
	}
	const hl7 = "http://terminology.hl7.org/CodeSystem/"
	consent := fhir.Object("resourceType", "Consent", "id", string(n),
		"meta", fhir.Object("versionId", strconv.FormatUint(p.Version, 10), "lastUpdated", changed),
		"extension", extensions, "status", "active",
		"scope", concept(fhir.Coding{System: hl7 + "consentscope", Code: "patient-privacy"}),
		"category", fhir.Array(concept(fhir.Coding{System: "http://loinc.org", Code: "59284-0"})),
		"patient", rest.Reference(people.NumberSystem, string(n)), "dateTime", changed,
		"policyRule", concept(fhir.Coding{System: hl7 + "v3-ActCode", Code: "OPTIN"}),
		"provision", fhir.Object("type", "permit", "provision", provisions))
	// Response.Version cannot express version 0.
	return fhir.Response{Status: 200, Header: map[string]string{"Etag": fhir.ETag(p.Version)}, Body: consent.JSON()}
}

// holdsRefusal reports whether stored preferences decline any invitation.
func holdsRefusal(rec record.Record) (bool, error) {
	p, err := table.Value(rec)
	return len(p.Declined) > 0, err
}

// reapplyRefusals is the Protection that keeps the refusals that are newer than a restored backup.
func reapplyRefusals(tx *txn.Tx, later record.Record) error {
	if len(later.Body) == 0 { // a deletion or a guard
		return nil
	}
	newest, err := table.Value(later)
	if err != nil {
		return err
	}
	p, _, err := table.Get(tx, later.Key)
	before := len(p.Declined)
	p.decline(newest.Declined...)
	if err == nil && len(p.Declined) > before {
		p.Version, p.Changed = tx.NextVersion(later.Key, max(p.Version, later.Version)), newest.Changed
		table.BlindPut(tx, later.Key, p.Version, p)
	}
	return err
}
