package delivery

import (
	"slices"
	"time"

	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
)

// missingMailbox returns the target that holds the dead letters of an authority or an organisation without a mailbox.
// No mailbox can have such an ID.
func missingMailbox(n events.Notice) string {
	if n.Authority != "" {
		return "council:" + n.Authority
	}
	return "organisation:" + n.Organisation
}

// missingMailboxReason returns the reason for such a dead letter.
func missingMailboxReason(n events.Notice) string {
	if n.Authority != "" {
		return "the local authority " + n.Authority + " has no mailbox for " + n.Workflow +
			": set one with vertebra events system --council, and resend"
	}
	return "the organisation " + n.Organisation + " has no mailbox that receives " + n.Workflow + ": add one, and resend"
}

// recipients returns the mailboxes that receive a notice for an authority or an organisation at a time. Those of an
// organisation are its own or, if it has closed, its successor's. Without a single open successor that receives the
// workflow, the notice stays with the closed organisation, so that it is not lost.
func (o *Outbox) recipients(n events.Notice, at time.Time) []string {
	if n.Organisation == "" {
		if mailbox := o.systems.Mailbox(n.Authority); mailbox != "" {
			return []string{mailbox}
		}
		return nil
	}
	recipient := o.book.Closures.Recipient(n.Organisation, at)
	var to []string
	if recipient == "" {
		o.log.Warn("a message is for a closed organisation without a single open successor: check the directory",
			"organisation", n.Organisation, "workflow", n.Workflow)
	} else {
		to = o.mailboxes.of(recipient, n.Workflow)
	}
	if len(to) == 0 {
		to = o.mailboxes.of(n.Organisation, n.Workflow)
	}
	if n.FirstMailbox {
		to = to[:min(1, len(to))]
	}
	return to
}

// readdress implements jobapi.Outbox.Readdress. A notice for an authority or an organisation goes where a new one would
// go, unless no mailbox receives it. Any other notice, such as a subscription's, belongs to its mailbox.
func (o *Outbox) readdress(d jobapi.Delivery, now time.Time) (jobapi.Delivery, error) {
	n, err := noticeOf(d)
	if err != nil {
		return d, nil // Deliver reports the error
	}
	if n.Organisation == "" && len(n.Subscribers) == 0 && isForOrganisation(n.Workflow) {
		owner, _ := o.mailboxes.find(n.Mailbox)
		n.Organisation, n.FirstMailbox = owner.Organisation, n.Workflow != "EPS_CANCEL_RESPONSE"
	}
	if n.Organisation == "" && n.Authority == "" {
		return d, nil
	}
	to := o.recipients(n, now)
	if len(to) == 0 || slices.Contains(to, n.Mailbox) {
		return d, nil
	}
	n.Mailbox = to[0]
	d.To = o.post.Subject(n.Mailbox)
	d.Body, err = n.Encode()
	return d, err
}

// isForOrganisation reports whether a workflow's notices are addressed to organisations. Those from releases before 0.9
// do not say so themselves.
func isForOrganisation(workflow string) bool {
	return workflow == "PATHOLOGY_RESULT" || workflow == "GPREG_TASK" || workflow == "EPS_CANCEL_RESPONSE"
}
