// Package operations serves the mailbox API over HTTP, using the rules in package mailboxes. It also sends and receives
// messages for other services.
package operations
