package mailboxes

import (
	"slices"
	"strings"

	"vertebra/api/framework/service"
)

// CheckInbox returns an error unless a service's inbox accepts the message.
func CheckInbox(inbox service.Inbox, m Message) error {
	missing := func(header string) error {
		return &Issue{
			Status: 400, Event: eventSend, Code: "06", Text: "Malformed control file: missing " + header,
			Detail: "this service needs both mex-Subject and mex-LocalID",
		}
	}
	switch {
	case !slices.Contains(inbox.Workflows, m.Workflow):
		return &Issue{
			Status: 417, Event: eventSend, Code: "17", Text: "The recipient is not registered for this workflow",
			Detail: "this service accepts only " + strings.Join(inbox.Workflows, " and "),
		}
	case inbox.NeedsReferences && m.Subject == "":
		return missing("mex-Subject")
	case inbox.NeedsReferences && m.LocalID == "":
		return missing("mex-LocalID")
	}
	return nil
}
