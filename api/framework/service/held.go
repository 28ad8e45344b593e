package service

import (
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Held is how that is done with one kind of record.
type Held struct {
	Kind vertebrav1.Kind
	// Operation is that of the service which shows the same: a caller who may use it may read the records.
	Operation string
	// Answer answers with what is held of the person who has the number n now, which r is a view of.
	Answer func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Answer, error)
	// Read, in place of Answer, begins to read for a call. An *fhir.Issue of it refuses the records to the caller.
	Read func(context.Context, Call) (Reading, error)
	// Rule is applied to the records that Read returns. Without a rule, the locator does not return them.
	Rule visibility.Rule
	// Type is the resourceType of what is loaded, and Load reads a resource.
	Type string
	Load func(resource []byte) (Loading, error)
	// Person is what the service of the people themselves has beside that; nil for others.
	Person *Person
}

// Person is what that service says for all that hold something about people.
type Person struct {
	// Asked refuses a number that is none, and a caller who may not ask about it, before its shard is looked for.
	Asked func(caller access.Caller, number string) error
	// Concealed is what is taken from the answers of others, nil for nothing. They are read with the person's own record, or not at
	// all: its errors are theirs.
	Concealed func(r record.Reader, caller access.Caller, n fhir.Number) (*people.Concealment, error)
	// Patch changes the person's own record.
	Patch func(context.Context, Call, *vertebrav1.PatchPerson) (fhir.Answer, error)
}

// NothingHeld is the status of an answer of a Reading that is only passed on to a caller who has asked for its kind by name. A kind that
// is added to the locator uses it for a person without such records, so that what clients got before stays as it was.
const NothingHeld = 204

// Reading is the reading of what is held of one person.
type Reading struct {
	// Answer answers with what is held of the person who has the number n now, which r is a view of. What the person conceals
	// is taken from it.
	Answer func(r record.Reader, n fhir.Number) (fhir.Answer, error)
	// Collect, where it is not nil, keeps for that answer what is held under a number that turned out to be merged into
	// another.
	Collect func(r record.Reader, n fhir.Number) error
}

// Loading is a resource that is loaded: by the one decision of Rule, which may be taken together with others, or by Do.
type Loading struct {
	Subject record.Subject
	Rule    WriteFunc
	// Around, where it is not nil, takes the rule's decision, which is once, among others. It does so where the resource is Alone,
	// and where the rule says ErrAlone.
	Around func(ctx context.Context, once func() error) error
	Alone  bool
	Do     func(context.Context, Call) (fhir.Answer, error)
}

// ErrAlone: what was to be one decision takes several. It is only ever in the chain of a rule's own error.
var ErrAlone = errors.New("api: several decisions are needed")
