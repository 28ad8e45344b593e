// Package admincmd implements the commands that administer the services: access, audit, deaths, events, history and
// mailbox.
package admincmd
