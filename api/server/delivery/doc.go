// Package delivery delivers events to mailboxes and webhooks. It implements the cluster's outbox and timer callbacks,
// and the related operator routes. The recipients come from the subscriptions in package events and from the services'
// own notification hooks.
package delivery
