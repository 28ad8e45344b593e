package directory

import (
	"context"
	"time"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// NamesAge is how stale the view of NameCarers may be. Names rarely change, and a node that is cut off from the control
// group must still serve a restricted patient's records as it does any other's.
const NamesAge = 24 * time.Hour

// NameCarers returns a redaction that also knows the directory's names of the patient's practices and dispensers. Call
// it once for a request. It reads nothing for a patient who is not restricted.
func NameCarers(ctx context.Context, view people.ViewFunc, hidden *people.Redaction) (*people.Redaction, error) {
	codes := hidden.CarerCodes()
	if len(codes) == 0 {
		return hidden, nil
	}
	var names []string
	err := view(ctx, Subject, func(r record.Reader) error {
		for _, code := range codes {
			o, err := ReadOrganisation(r, code)
			if err != nil {
				return err
			}
			names = append(names, o.Name)
		}
		return nil
	})
	return hidden.WithCarerNames(names), err
}
