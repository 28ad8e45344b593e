package mailboxes

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// PatientPrefix starts a recipient of the form GPPROVIDER_{NHS number}_{birth date}_{surname}, which stands for the
// mailbox of that patient's practice. No mailbox ID has an underscore.
const PatientPrefix = "GPPROVIDER_"

// PatientAddress identifies the patient to whose practice a message is sent.
type PatientAddress struct {
	Number         fhir.Number
	birth, surname string
}

func lookupFailure(code, text string) error {
	return &Issue{Status: 417, Event: eventSend, Code: code, Text: text}
}

// ParsePatientAddress parses the part of a recipient that follows PatientPrefix.
func ParsePatientAddress(text string) (PatientAddress, error) {
	parts := strings.SplitN(text, "_", 3)
	n, ok := fhir.ParseNumber(parts[0])
	if !ok || len(parts) < 3 || slices.Contains(parts, "") {
		return PatientAddress{}, lookupFailure("EPL-152", "Invalid NHS Number")
	}
	return PatientAddress{n, parts[1], parts[2]}, nil
}

// matches compares the address with a patient's details. Clients write the date in either order.
func (a PatientAddress) matches(p people.Demographics) bool {
	born, ok := fhir.ParseDay(p.Birth)
	return ok && (a.birth == born.Format("02012006") || a.birth == born.Format("20060102")) &&
		letters(a.surname) != "" && letters(a.surname) == letters(p.Family)
}

// letters returns the letters of a name, in upper case and without accents.
func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) || unicode.Is(unicode.Lm, r) { // Lm has apostrophes
			return -1
		}
		return unicode.ToUpper(r)
	}, norm.NFKD.String(name))
}

// Mailbox returns the one mailbox of the patient's practice that receives a workflow. The successor of a closed practice
// takes its place.
//
// A restricted patient appears to have no practice, because tracking the message would reveal it. A very restricted
// patient appears not to exist, so that no response confirms their name or birth date.
func (a PatientAddress) Mailbox(ctx context.Context, view people.ViewFunc, workflow string, now time.Time) (string, error) {
	var patient []byte
	p, err := people.Resolve(ctx, view, access.Caller{}, a.Number, func(r record.Reader, h people.Holder) error {
		rec, _, err := r.Get(people.Key(h.Number))
		if h.Into == "" {
			patient = bytes.Clone(rec.Body)
		}
		return err
	})
	switch {
	case err != nil && !errors.Is(err, people.ErrCircle):
		return "", err
	case err != nil || !p.Known || p.Invalidated || p.Security == people.VeryRestricted:
		return "", lookupFailure("EPL-153", "NHS Number not found")
	case !a.matches(people.DemographicsOf(patient)):
		return "", lookupFailure("EPL-154", "NHS Number supplied does not match the demographics")
	}
	var ids []string
	if practice := people.CurrentPractice(patient, now); practice != "" && p.Security == people.Unrestricted {
		if practice, err = directory.Recipient(ctx, view, practice, now); practice != "" {
			ids, err = Receivers(ctx, view, practice, workflow)
		}
	}
	switch {
	case err != nil:
		return "", err
	case len(ids) == 0:
		return "", lookupFailure("EPL-151", "No mailbox matched")
	case len(ids) > 1:
		return "", lookupFailure("EPL-150", "Multiple mailboxes matches")
	}
	return ids[0], nil
}

// Receivers returns the IDs of an organisation's mailboxes that receive a workflow.
func Receivers(ctx context.Context, view people.ViewFunc, ods, workflow string) (ids []string, err error) {
	err = view(ctx, AddressesSubject, func(r record.Reader) error {
		found, err := Lookup(r, ods, workflow)
		for _, a := range found {
			ids = append(ids, a.ID)
		}
		return err
	})
	return ids, err
}
