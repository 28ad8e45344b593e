package people

import (
	"bytes"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// Concealment is what copies of a restricted person's details must not tell: a summary's Patient, an order's, what a
// pointer or a message contains. Every service holds such copies, as they were sent, and every copy that leaves
// passes a Concealment, so that it says no more than the person's own record does. nil conceals nothing: so it is for
// nearly everybody.
type Concealment struct {
	security Security
	// own are the person's own record and those of relatives: no text may tell what they hide.
	own [][]byte
}

// NumberOnly conceals of anybody what is concealed of very restricted people: for what is sent without a look at the
// person's record at that moment.
func NumberOnly() *Concealment { return &Concealment{security: VeryRestricted} }

func concealmentOf(r record.Reader, person record.Record, security Security) (*Concealment, error) {
	c := &Concealment{security, [][]byte{bytes.Clone(person.Body)}}
	for relative, err := range r.Scan(person.Key.Subject, record.RelatedPersons) {
		if err != nil {
			return nil, err
		}
		c.own = append(c.own, bytes.Clone(relative.Body))
	}
	return c, nil
}

// From is what is concealed from a caller: nothing where the caller sees all of the person's own record.
func (c *Concealment) From(caller access.Caller) *Concealment {
	if c == nil || c.security == Restricted && caller.Mode == access.PrivilegedApplication {
		return nil
	}
	return c
}

// Security returns the confidentiality that the concealment enforces. It is Unrestricted for a nil Concealment.
func (c *Concealment) Security() Security {
	if c == nil {
		return Unrestricted
	}
	return c.security
}

// Masked returns a FHIR element whose only content is the data-absent-reason "masked". It stands in for a mandatory
// element that was redacted.
func Masked() *fhir.Value {
	reason := fhir.Object("url", "http://hl7.org/fhir/StructureDefinition/data-absent-reason", "valueCode", "masked")
	return fhir.Object("extension", fhir.Array(reason))
}

// JSON returns a resource without what is concealed: the same bytes where nothing is.
func (c *Concealment) JSON(resource []byte) ([]byte, error) {
	if c == nil || len(resource) == 0 {
		return resource, nil
	}
	tree, err := fhir.ParseJSON(resource)
	if err != nil {
		return nil, err
	}
	c.Cut(tree)
	return tree.JSON(), nil
}
