package sender

import (
	"context"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Lineage holds the scopes of a caller and of the organisations that a merger connects it with, in the form of [Of].
type Lineage struct {
	Own string
	// Inherited holds the closed organisations whose only open successor is the caller, nearest first. The caller may
	// correct and withdraw their records. Each chose its identifiers alone, so its own records come first.
	Inherited []string
	// Successor is set if the caller's organisation has closed and has one open successor, which may have corrected a
	// record that is still on its way.
	Successor string
}

// LineageOf reads a caller's lineage from the directory.
func LineageOf(ctx context.Context, view people.ViewFunc, caller access.Caller, now time.Time) (Lineage, error) {
	l := Lineage{Own: Of(caller)}
	code, _ := Parts(l.Own)
	if code == "" {
		return l, nil
	}
	err := view(ctx, directory.Subject, func(r record.Reader) error {
		successor, err := directory.ReadRecipient(r, code, now)
		if err != nil {
			return err
		}
		if successor != "" && !strings.EqualFold(successor, code) {
			l.Successor = OfOrganisation(successor)
		}
		l.Inherited, err = directory.Inherited(r, code, now)
		for i, closed := range l.Inherited {
			l.Inherited[i] = OfOrganisation(closed)
		}
		return err
	})
	return l, err
}

// OfOrganisation returns the scope of an organisation's identifiers.
func OfOrganisation(code string) string {
	return "organisation/" + strings.ToUpper(strings.TrimSpace(code))
}
