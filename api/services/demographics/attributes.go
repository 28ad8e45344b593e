package demographics

import (
	"fmt"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// attributes is the metadata that lets a read redact a stored Patient without decoding it.
type attributes struct{ people.Attributes }

// The flags of stored attributes.
const (
	// flagWhole means that the ordinary unrestricted view removes no part, so a read can return the stored bytes.
	flagWhole = 1
	// flagInternalRemoval means that the Patient has a confidential reason for removal from registration.
	flagInternalRemoval = 2
)

func (a *attributes) whole() bool { return a.Flags&flagWhole != 0 }

// Attributes encodes the metadata stored with a Patient: its status, its confidentiality, and the outline from which
// redacted views are spliced. body must be valid JSON.
func Attributes(body []byte, status people.Status) ([]byte, error) {
	a := people.Attributes{AccessStatus: people.AccessStatus{Status: status}, Flags: flagWhole}
	var err error
	a.Outline, err = fhir.AppendOutline(make([]byte, 0, 128), body, func(member, item []byte) (fhir.Class, bool) {
		class, itemised := classify(member, item)
		if !itemised && !plainView().Has(class) {
			a.Flags &^= flagWhole
		}
		if class == classExtension && isInternalRemoval(item) {
			a.Flags |= flagInternalRemoval
		}
		return class, itemised
	})
	if err != nil {
		return nil, fmt.Errorf("demographics: outline of a Patient: %w", err)
	}
	switch gjson.GetBytes(fhir.RawField(body, a.Outline, "meta"), "security.0.code").Str {
	case "U", "":
		a.Security = people.Unrestricted
	case "R":
		a.Security = people.Restricted
	default: // an unknown code counts as the strictest
		a.Security = people.VeryRestricted
	}
	return a.Bytes()
}

// attributesOf decodes the result of Attributes without allocating.
func attributesOf(rec record.Record) (attributes, error) {
	a, err := people.ReadAttributes(rec)
	return attributes{a}, err
}
