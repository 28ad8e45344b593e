package access

import (
	"slices"
	"strings"
)

// The scope mailbox:ID lets an application use one mailbox without signing each request.
//
// Releases before 0.9 stored any text as a scope and copied it into tokens, so the text alone grants nothing. The grant
// is [Client.Mailboxes] and [Caller.Mailboxes], which those releases never write.

// MailboxScopePrefix starts the scope of a mailbox.
const MailboxScopePrefix = "mailbox:"

// maxMailboxID is the maximum length of a mailbox's ID.
const maxMailboxID = 40

// MailboxOfScope returns the mailbox that a scope names. There is no wildcard.
func MailboxOfScope(scope string) (id string, ok bool) {
	id, ok = strings.CutPrefix(scope, MailboxScopePrefix)
	isForeign := func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	if !ok || id == "" || len(id) > maxMailboxID || strings.ContainsFunc(id, isForeign) {
		return "", false
	}
	return id, true
}

// mailboxesOf returns the mailboxes that the scopes name.
func mailboxesOf(scopes []string) (ids []string) {
	for _, scope := range scopes {
		if id, ok := MailboxOfScope(scope); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// WithScopes returns the application with the scopes that an operator has just granted, in place of its others.
func (a Client) WithScopes(scopes []string) Client {
	a.Scopes, a.Mailboxes = scopes, mailboxesOf(scopes)
	return a
}

// WithScopes returns the caller with the scopes that a gateway or the sandbox vouches for, and with what they grant.
func (c Caller) WithScopes(scopes []string) Caller {
	c.Scopes, c.Mailboxes = scopes, mailboxesOf(scopes)
	return c.WithPermissions()
}

// HasMailbox reports whether the caller is an application, acting alone, whose token opens the mailbox. If
// [Caller.Revocable] is set, the application's registration must also still list the mailbox.
func (c Caller) HasMailbox(id string) bool {
	actsAlone := c.Mode == Application || c.Mode == PrivilegedApplication
	return actsAlone && slices.Contains(c.Mailboxes, id)
}
