// Package operations is message exchange over HTTP, by the rules of package mailboxes. Other services send messages through it,
// and are handed those that arrive in mailboxes of theirs.
package operations
