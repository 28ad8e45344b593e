package mailboxes

import (
	"slices"
	"strings"

	"vertebra/storage/record"
)

// MaySend reports whether an operator has granted the mailbox a workflow.
func (m Mailbox) MaySend(workflow string) bool {
	return slices.Contains(m.Sends, workflow) || slices.Contains(m.Sends, "*")
}

// WorkflowNotGranted returns the error for a message whose workflow its sender may not send.
func WorkflowNotGranted() error {
	return &Issue{Status: 417, Event: eventSend, Code: "16", Text: "The sender may not send this workflow",
		Detail: "an operator must grant the workflow to the sending mailbox, with vertebra mailbox add --sends"}
}

// Use is a mailbox's use of a workflow.
type Use struct{ Mailbox, Workflow string }

// maxExaminedUses bounds the messages that [RecentUses] reads. Their order is random, so those who send most are found.
const maxExaminedUses = 20_000

// RecentUses returns the senders and workflows of the messages to a mailbox that can still be tracked. r must be a view
// of the mailbox's Subject.
//
// Harmless: the result only advises an operator.
func RecentUses(r record.Reader, to string) (map[Use]bool, error) {
	uses, examined := map[Use]bool{}, 0
	for rec, err := range r.Scan(Subject(to), record.Messages) {
		if err != nil {
			return nil, err
		}
		m, err := messageTable.Value(rec)
		if err != nil {
			return nil, err
		}
		if m.Notify {
			uses[Use{m.From, m.Workflow}] = true
		}
		if examined++; examined == maxExaminedUses {
			break
		}
	}
	return uses, nil
}

// ReceivingOrganisations returns the ODS codes of the organisations with a mailbox that names a workflow among those that
// it receives, in order. r must be a view of AddressesSubject.
//
// Harmless: the result only advises an operator.
func ReceivingOrganisations(r record.Reader, workflow string) (codes []string, err error) {
	prefix := workflowKey(workflow, "").Rest
	for rec, err := range r.ScanFrom(workflowsSubject, record.MailboxAddresses, prefix) {
		if err != nil {
			return nil, err
		}
		address, found := strings.CutPrefix(rec.Key.Rest, prefix)
		if !found {
			break
		}
		code, _, _ := strings.Cut(address, "/")
		codes = append(codes, strings.Clone(code))
	}
	return slices.Compact(codes), nil
}
