// Package delivery gives events to the organisations that are told of them: into mailboxes, and to the URLs of webhooks. It is
// what the outboxes and the timers of the cluster call, and what operators ask of both. Which organisations are told say package
// events, by their subscriptions, and the services, by service.Service.Told.
package delivery
