package people

import (
	"strings"

	"vertebra/api/framework/access"
)

// Parties identifies the callers who wrote a record, or to whom it was sent. They know its texts, so a gap would tell
// them that the text was one of the patient's hidden details. They lose the same elements as any other reader, but
// nothing is struck out of the texts that remain. The zero value has no parties.
type Parties struct {
	// Organisation is an ODS code. Its workers and its applications are parties.
	Organisation string
	// Carers are the ODS codes of the organisations that share a record which has no pointer. Their workers and
	// applications are parties, and need no pointer to see it.
	Carers [2]string
	// Systems are ODS codes. Their applications are parties, but their workers are not.
	Systems [2]string
	// Application is a party unless it acts for a user.
	Application string
	// Patient is set if the patient wrote the record.
	Patient bool
	// Reader is set if the service has established that the reader is a party.
	Reader bool
}

// reader is the part of a caller that Parties are compared with. The zero value matches none.
type reader struct {
	mode                      access.Mode
	organisation, application string
}

func (p Parties) include(r reader) bool {
	inOrganisation := func(code string) bool { return code != "" && strings.EqualFold(code, r.organisation) }
	switch {
	case p.Reader:
		return true
	case r.mode == access.Patient:
		return p.Patient
	case p.HasCarer(r.organisation):
		return true
	case r.mode == access.HealthcareWorker:
		return inOrganisation(p.Organisation)
	}
	return inOrganisation(p.Organisation) || inOrganisation(p.Systems[0]) || inOrganisation(p.Systems[1]) ||
		p.Application != "" && p.Application == r.application
}

// HasCarer reports whether an organisation is one of the Carers.
func (p Parties) HasCarer(code string) bool {
	return code != "" && (strings.EqualFold(code, p.Carers[0]) || strings.EqualFold(code, p.Carers[1]))
}

// IsForThirdParty reports whether c redacts for a reader who is neither the patient nor one of the record's [Parties].
func (c *Redaction) IsForThirdParty() bool {
	return c != nil && c.reader.mode != access.Patient && !c.parties.include(c.reader)
}

// ReadBy is like [Redaction.For], but makes no exception for privileged applications.
func (c *Redaction) ReadBy(caller access.Caller) *Redaction {
	if c == nil {
		return nil
	}
	copied := *c
	copied.reader = reader{caller.Mode, caller.Organisation, caller.Application}
	return &copied
}

// WithParties returns the redaction of a record with the given parties. It takes effect if the caller that was given to
// [Redaction.For] is one of them.
func (c *Redaction) WithParties(parties Parties) *Redaction {
	if c == nil || c.parties.Reader || parties == (Parties{}) {
		return c
	}
	copied := *c
	copied.parties = parties
	return &copied
}

// ForParty returns the redaction for a reader who is known to be one of the record's [Parties], such as the mailbox to
// which it is addressed, or a client that gets its own request back.
func (c *Redaction) ForParty() *Redaction { return c.WithParties(Parties{Reader: true}) }
