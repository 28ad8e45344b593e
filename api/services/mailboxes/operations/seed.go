package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
)

// The default secrets of sandbox mailboxes.
const (
	mailboxPassword  = "password"
	mailboxSharedKey = "TestKey"
	// anyWorkflow matches every lookup.
	anyWorkflow = "*"
)

// seedMailboxes handles a seed's mailboxes, which are a list or "fixtures", and the mailboxes of its organisations.
func seedMailboxes(s service.Seed) (service.SeedFunc, error) {
	var text json.RawMessage
	if err := s.Take("mailboxes", &text); err != nil {
		return nil, err
	}
	var all []mailboxes.Mailbox
	switch {
	case len(text) == 0, string(text) == "null":
	case string(text) == `"fixtures"`:
		// The mailboxes of the national sandbox, of the sample prescriber, and of the services that have an inbox.
		all = []mailboxes.Mailbox{
			{ID: "X26ABC1", Name: "TESTMB1", BillingEntity: "England", ODS: "X26", Organisation: "X26", Receives: []string{"TEST_WORKFLOW_ACK", "TEST_WORKFLOW2"}},
			{ID: "X26ABC2", Name: "TESTMB2", BillingEntity: "Wales", ODS: "X26", Organisation: "X26", Receives: []string{"TEST_WORKFLOW", "TEST_WORKFLOW2"}},
			{ID: "X26ABC3", Name: "TESTMB3", BillingEntity: "England", ODS: "X27", Organisation: "X27", Receives: []string{"TEST_WORKFLOW_ACK", "TEST_WORKFLOW2", "CPIS_ALERT"}},
			{ID: "A83008OT001", Name: "The Simple Pharmacy", BillingEntity: "England", ODS: "A83008", Organisation: "A83008", Receives: []string{anyWorkflow}},
			{ID: "X26HC036", Name: "National data opt-out", BillingEntity: "England", ODS: "X26", Organisation: "X26", Receives: []string{"SPINE_NTT_UPHOLDING"}, Service: true},
			{ID: "X26HC037", Name: "Batch trace", BillingEntity: "England", ODS: "X26", Organisation: "X26", Receives: []string{"SPINE_MPTPHASE4_TRACE", "SPINE_PDS_MESH_V1"}, Service: true},
			{ID: "X26HC038", Name: "Submissions", BillingEntity: "England", ODS: "X26", Organisation: "X26", Receives: []string{"DSP_SUBMISSION"}, Service: true},
		}
	case text[0] != '[':
		return nil, &service.SeedError{Field: "seed.mailboxes", Reason: `is a list of mailboxes or "fixtures"`}
	default:
		if err := s.Take("mailboxes", &all); err != nil {
			return nil, err
		}
		if len(all) > service.MaxSeedItems {
			return nil, &service.SeedError{Field: "seed.mailboxes", Reason: fmt.Sprintf("more than %d", service.MaxSeedItems)}
		}
	}
	named := map[string]bool{}
	for i, m := range all {
		all[i] = withSecrets(m)
		named[m.ID] = true
		if err := all[i].Check(); err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.mailboxes[%d]", i), Reason: err.Error()}
		}
	}
	for i, o := range s.Organisations {
		if o.Mailbox == "" || named[o.Mailbox] {
			continue
		}
		m := withSecrets(mailboxes.Mailbox{ID: o.Mailbox, ODS: o.ODS, Organisation: o.ODS, Receives: []string{anyWorkflow}})
		if err := m.Check(); err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.organisations[%d].mailbox", i), Reason: err.Error()}
		}
		all = append(all, m)
	}
	return func(ctx context.Context, change service.UpdateFunc) error {
		for i, m := range all {
			m.Renamed = true // a seed may change a mailbox's owner
			err := change(ctx, mailboxes.RegistrySubject(m.ID), func(tx *txn.Tx) error {
				return mailboxes.Register(tx, m)
			})
			if errors.Is(err, mailboxes.ErrBadMailbox) {
				return &service.SeedError{Field: fmt.Sprintf("seed.mailboxes[%d]", i), Reason: err.Error()}
			}
			if err != nil {
				return service.SeedAt("seed.mailboxes", err)
			}
		}
		return nil
	}, nil
}

func withSecrets(m mailboxes.Mailbox) mailboxes.Mailbox {
	if m.Password == "" {
		m.Password = mailboxPassword
	}
	if m.SharedKey == "" {
		m.SharedKey = mailboxSharedKey
	}
	return m
}
