package demographics

import (
	"fmt"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// attributes is what a read must know of a stored Patient without decoding it. Views are cut by its outline.
type attributes struct{ people.Attributes }

// The flags of stored attributes.
const (
	// flagWhole: nothing in the body is hidden from those who may see everything, so that
	// the hot path answers with the stored bytes.
	flagWhole = 1
	// flagInternalRemoval: the body has a reason for removal that is not for everybody.
	flagInternalRemoval = 2
)

func (a *attributes) whole() bool { return a.Flags&flagWhole != 0 }

// Attributes returns what is stored beside a Patient for reading it: its status,
// confidentiality and the outline that views are cut by. body is valid JSON.
func Attributes(body []byte, status people.Status) ([]byte, error) {
	a := people.Attributes{Standing: people.Standing{Status: status}, Flags: flagWhole}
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
	switch gjson.GetBytes(fhir.MemberOf(body, a.Outline, "meta"), "security.0.code").Str {
	case "U", "":
		a.Security = people.Unrestricted
	case "R":
		a.Security = people.Restricted
	default: // a code that this service does not know counts as the strictest
		a.Security = people.VeryRestricted
	}
	return a.Bytes()
}

// attributesOf reads what Attributes made, without allocating.
func attributesOf(rec record.Record) (attributes, error) {
	a, err := people.ReadAttributes(rec)
	return attributes{a}, err
}
