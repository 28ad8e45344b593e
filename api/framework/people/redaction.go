package people

import (
	"bytes"
	"math"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// Redaction removes a restricted patient's details from resources that other systems wrote, such as summaries,
// prescriptions, pointers and messages. Services store those as sent and redact them on the way out, so that they
// disclose no more than the patient's own record. A nil value redacts nothing. A Redaction is immutable.
type Redaction struct {
	security Security
	// own holds the Patient and RelatedPerson resources whose hidden details are removed from all texts.
	own [][]byte
	// If set, ownDetails returns those details. It parses own only once, however many resources are redacted.
	ownDetails func() (details, carers)
	// reader is the caller who gets the result, and parties are those who already know the resource's texts.
	reader  reader
	parties Parties
	// practiceRecord is set by [Redaction.OfPracticeRecord].
	practiceRecord bool
	// namedCarers is set by [Redaction.WithCarerNames].
	namedCarers *carers
	// source is set by [Redaction.DerivedFrom].
	source *fhir.Value
	// former is set if the patient has a new identity.
	former bool
}

// OfFormerIdentity reports whether the number was invalidated because its patient has a new identity. Nothing that is
// stored under it, or under a number that was merged into it, may then be disclosed.
func (c *Redaction) OfFormerIdentity() bool { return c != nil && c.former }

// NumberOnly returns the redaction for very restricted patients. Use it when the patient's current record is not
// available.
func NumberOnly() *Redaction { return &Redaction{security: VeryRestricted} }

func redactionOf(r record.Reader, person record.Record, security Security) (*Redaction, error) {
	c := &Redaction{security: security, own: [][]byte{bytes.Clone(person.Body)}}
	c.ownDetails = sync.OnceValues(func() (details, carers) {
		d := details{exempt: math.MaxInt}
		var all carers
		for _, body := range c.own {
			if own, err := fhir.ParseJSON(body); err == nil {
				d.note(own, security == Restricted)
				all.note(own)
			}
		}
		return d, all
	})
	for relative, err := range r.Scan(person.Key.Subject, record.RelatedPersons) {
		if err != nil {
			return nil, err
		}
		c.own = append(c.own, bytes.Clone(relative.Body))
	}
	return c, nil
}

// Including returns a redaction that also covers an earlier version of the patient, which past holds under the number n.
// It enforces the stricter of the two levels of confidentiality, and removes the details of both versions.
func (c *Redaction) Including(past record.Reader, n fhir.Number) (*Redaction, error) {
	person, found, err := past.Get(Key(n))
	if err != nil || !found {
		return c, err
	}
	then, err := AccessStatusOf(person)
	security := c.Security().Stricter(then.Security)
	if err != nil || then.Status.State != Live || security == Unrestricted {
		return c, err
	}
	both, err := redactionOf(past, person, security)
	if err == nil && c != nil {
		both.own = append(both.own, c.own...)
	}
	return both, err
}

// For returns the redaction for a caller, or nil if the caller may see the patient's whole record.
func (c *Redaction) For(caller access.Caller) *Redaction {
	if c == nil || c.security == Restricted && caller.Mode == access.PrivilegedApplication {
		return nil
	}
	return c.ReadBy(caller)
}

// Security returns the confidentiality that c enforces, which is Unrestricted if c is nil.
func (c *Redaction) Security() Security {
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

// JSON returns a redacted resource. If c is nil, it returns the same bytes.
func (c *Redaction) JSON(resource []byte) ([]byte, error) {
	if c == nil || len(resource) == 0 {
		return resource, nil
	}
	tree, err := fhir.ParseJSON(resource)
	if err != nil {
		return nil, err
	}
	c.Apply(tree)
	return tree.JSON(), nil
}
