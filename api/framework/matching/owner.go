package matching

import (
	"context"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// IsOwner reports whether details that were sent with an NHS number may describe its owner. Loads, results, orders,
// vaccinations and birth notifications all decide by it. current has the owner's usual details, and known all the names
// and birth dates that the owner has had.
//
// The details are another person's if they contradict a name or the birth date, and confirm neither the birth date nor
// a first name. One mistake, a nickname or a married name therefore passes. A family name confirms nothing, because
// relatives share it, and an initial or a middle name cannot outweigh both other details. What is missing, a placeholder
// or part of a temporary identity does neither, and nor does a name or a date that is only similar.
func IsOwner(d, current Details, known Identity) bool {
	if current.IsUnidentified() {
		return true
	}
	known, estimates := known.withoutTemporary(d, current)
	birth := compareBirths(d.Birth, known.Births)
	c := Compare(d, known)
	if birth == equal || c.firstGiven == equal {
		return true
	}
	estimated := d.hasEstimatedBirth() || current.hasEstimatedBirth() || slices.Contains(estimates, d.Birth)
	otherBirth, otherFamily := birth == conflict && !estimated, c.family == conflict
	if c.anyGiven == equal || hasFirstNameWithASlip(d, known) {
		return !otherBirth || !otherFamily
	}
	return c.anyGiven != conflict && !otherFamily && !otherBirth
}

// compareBirths compares a birth date with each that a person has had. A year or a month equals the days in it.
func compareBirths(sent string, recorded []string) (best agreement) {
	if _, valid := fhir.ParseDate(sent); !valid {
		return notSent
	}
	for _, birth := range recorded {
		if birth != "" && (strings.HasPrefix(sent, birth) || strings.HasPrefix(birth, sent)) {
			return equal
		}
		best = max(best, compareDates(sent, birth))
	}
	return best
}

// hasFirstNameWithASlip reports whether the details have one of a person's first names as an initial or misspelt. Names
// that merely sound alike, such as Isla and Ella, may be those of sisters.
func hasFirstNameWithASlip(d Details, person Identity) bool {
	for _, name := range d.names() {
		sent := parseGivenNames(name.Given).first()
		fits := func(given string) bool {
			recorded := parseGivenNames(given).first()
			return abbreviates(sent, recorded) || isMisspelling(sent, recorded)
		}
		if sent != "" && slices.ContainsFunc(person.Givens, fits) {
			return true
		}
	}
	return false
}

const otherPersonText = " has neither the birth date nor a first name of the person whose NHS number it has"

// OwnerCheck keeps a record from being filed under another person's NHS number.
type OwnerCheck struct {
	Env   *service.Env
	Index Index
}

// Ownership reports whether a submitted Patient describes the owner of an NHS number.
type Ownership struct {
	// Another means that it describes another person.
	Another bool
	// Secret means that the owner is very restricted. The client must not learn the value of Another, or it could
	// discover the owner's details by guessing.
	Secret bool
}

// maxGuesses is how many records about other people an application may send under one very restricted number. After
// that, all of its records with details are withheld, so that no reader can see which guess was right. A limit for each
// organisation would not do, because an application chooses the organisation of each request.
const maxGuesses = 10

// Withholds reports whether an accepted record must be kept out of a very restricted patient's record. guesses is the
// key of an empty record that counts the application's wrong guesses, and Withholds adds this one.
func (o Ownership) Withholds(tx *txn.Tx, guesses record.Key) bool {
	if !o.Secret {
		return false
	}
	if o.Another {
		tx.Put(record.Write{Key: guesses})
		return true
	}
	return tx.Version(guesses) >= maxGuesses
}

// Compare compares a Patient, which may be nil, with the owner of the NHS number n. An unknown number passes, because
// the record must not be lost.
func (c OwnerCheck) Compare(ctx context.Context, n fhir.Number, patient *fhir.Value) (Ownership, error) {
	d := DetailsOf(patient)
	if n == "" || d.Birth == "" && len(d.Names) == 0 {
		return Ownership{}, nil
	}
	m := Matcher{Store: c.Env.Store, Index: c.Index}
	look := m.Store.Within(0)
	owner, _, err := m.read(ctx, look, n, nil)
	if err != nil {
		return Ownership{}, err
	}
	secret := owner.Security == people.VeryRestricted
	// Nearly every record has the right birth date. For a secret owner, the shortcut's speed would confirm a guess.
	sameBirth := d.Birth != "" && d.Birth == owner.Demographics.Birth
	if owner.Number == "" || sameBirth && !secret {
		return Ownership{}, nil
	}
	known, err := m.identity(ctx, look, owner)
	if err != nil {
		return Ownership{}, err
	}
	return Ownership{Another: !IsOwner(d, StoredDetails(owner.Demographics), known), Secret: secret}, nil
}

// Respond returns an *fhir.Issue if the client may learn that it has sent another person's details. The sandbox gets a
// warning for validate.Warn instead. subject names the resource in that issue, as in "The Patient".
func (c OwnerCheck) Respond(o Ownership, subject string) (warning string, err error) {
	switch {
	case !o.Another || o.Secret:
		return "", nil
	case c.Env.Sandbox:
		return OtherPersonWarning, nil
	}
	return "", &fhir.Issue{
		Status: 400, Severity: "error", Type: "invalid", Diagnostics: subject + otherPersonText,
		Detail: "check the NHS number against the patient's name and birth date",
	}
}

// OtherPersonWarning is the sandbox's member of validate.WarningHeader for another person's details.
const OtherPersonWarning = `other-person="Patient"`

// Check combines Compare and Respond. The sandbox files every record, so there the Ownership is zero.
func (c OwnerCheck) Check(ctx context.Context, n fhir.Number,
	patient *fhir.Value) (o Ownership, warning string, err error) {
	o, err = c.Compare(ctx, n, patient)
	if err != nil {
		return Ownership{}, "", err
	}
	warning, err = c.Respond(o, "The Patient")
	if c.Env.Sandbox {
		return Ownership{}, warning, err
	}
	return o, warning, err
}
