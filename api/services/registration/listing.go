package registration

import (
	"context"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// checkListing rejects an organisation unless the directory lists it as an open GP practice. A patient's practice may
// grant proxy roles, and no file lists every other kind of organisation, so an absence proves nothing. The sandbox
// accepts an organisation that is not listed, with a warning.
func (s *server) checkListing(ctx context.Context, code string) (warning string, err error) {
	o, listed, err := directory.Lookup(ctx, s.env.Store.View, code)
	switch {
	case err != nil:
		return "", err
	case o.Inactive(s.env.Now()):
		return "", rest.BusinessRule("The practice is inactive")
	case o.OtherRole == directory.RolePractice:
		return "", nil
	case listed:
		return "", rest.BusinessRule("The organisation is not a GP practice")
	case s.env.Sandbox:
		return `practice-not-listed="Task.owner"`, nil
	}
	return "", rest.Error(422, "business-rule", "The directory does not list the organisation as a GP practice").
		WithDetail("an operator must load the current list of GP practices, with vertebra directory load epraccur.csv")
}

// checkPractice is like checkListing, and also rejects a practice that could not be notified of an application.
func (s *server) checkPractice(ctx context.Context, code string) (warning string, err error) {
	if warning, err = s.checkListing(ctx, code); err != nil {
		return "", err
	}
	ids, err := s.Mailboxes(ctx, s.env.Store.View, code, workflow)
	if err != nil {
		return "", err
	}
	if len(ids) == 0 {
		return "", rest.BusinessRule("The practice has no mailbox that receives the workflow " + workflow)
	}
	return warning, nil
}

// adviseOnListings names the organisations that are set up to register patients, but are missing from the directory.
func (s *server) adviseOnListings(ctx context.Context) ([]string, error) {
	var missing []string
	err := s.env.Store.Within(service.AdviceAge)(ctx, directory.Subject, func(r record.Reader) error {
		codes, err := s.Receiving(r, workflow)
		if err != nil {
			return err
		}
		missing = nil
		for _, code := range codes {
			o, err := directory.ReadOrganisation(r, code)
			if err != nil {
				return err
			}
			if !o.Listed() {
				missing = append(missing, code)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return []string{"organisations with a mailbox for " + workflow + " cannot register patients until " +
		"vertebra directory load lists them as GP practices: " + service.NameSome(missing)}, nil
}
