package directory

import (
	"context"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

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
