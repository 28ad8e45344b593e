package operations

import (
	"context"
	"fmt"
	"slices"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/service"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// checkGrant rejects a message to a service unless the sender has been granted its workflow. The services return or
// change the data of any patient, for which an application would need a scope. The sandbox only warns.
func (c *call) checkGrant(workflow string, to mailboxes.Mailbox) error {
	if !to.Service || c.mailbox.MaySend(workflow) {
		return nil
	}
	if !c.server.env.Sandbox {
		return mailboxes.WorkflowNotGranted()
	}
	c.Response().SetHeader(validate.WarningHeader, `workflow-not-granted="mex-WorkflowID"`)
	return nil
}

// adviseOnGrants names the mailboxes that have recently used a service for which they now lack the grant.
func (s *Server) adviseOnGrants(ctx context.Context) (notes []string, err error) {
	view := s.env.Store.Within(service.AdviceAge)
	for _, id := range s.node.ServiceMailboxes() {
		var to mailboxes.Mailbox
		err := view(ctx, mailboxes.RegistrySubject(id), func(r record.Reader) (err error) {
			to, _, err = mailboxes.Find(r, id)
			return err
		})
		if err != nil {
			return nil, err
		}
		if !to.Service {
			continue
		}
		var uses map[mailboxes.Use]bool
		err = view(ctx, mailboxes.Subject(id), func(r record.Reader) (err error) {
			uses, err = mailboxes.RecentUses(r, id)
			return err
		})
		if err != nil {
			return nil, err
		}
		var lacking []string
		err = view(ctx, mailboxes.AddressesSubject, func(r record.Reader) (err error) {
			lacking, err = lackingGrants(r, uses)
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(lacking) > 0 {
			notes = append(notes, fmt.Sprintf("mailboxes that used the service %s in the last 30 days are rejected until "+
				"vertebra mailbox add grants them its workflow: %s", id, service.NameSome(lacking)))
		}
	}
	return notes, nil
}

// lackingGrants describes the uses that are not granted, in order. r must be a view of the control group.
func lackingGrants(r record.Reader, uses map[mailboxes.Use]bool) (lacking []string, err error) {
	for use := range uses {
		from, found, err := mailboxes.Find(r, use.Mailbox)
		if err != nil {
			return nil, err
		}
		if found && !from.MaySend(use.Workflow) {
			lacking = append(lacking, fmt.Sprintf("%s --sends %.40q", use.Mailbox, use.Workflow))
		}
	}
	slices.Sort(lacking)
	return lacking, nil
}
