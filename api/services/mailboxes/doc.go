// Package mailboxes implements the rules of message exchange between organisations; see docs/services/mailboxes.md. A
// recipient lists, downloads and acknowledges messages. A sender can track a message, and receives a report if it is
// not collected.
//
// All of a mailbox's messages are in one slot, so one transaction stores a message and adds it to the inbox. Content
// larger than MaxInline is written beforehand in pieces; see DESIGN.md.
//
// The rules are pure functions, and return client errors as *[Issue]. Package operations serves them over HTTP.
package mailboxes
