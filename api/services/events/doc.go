// Package events is the rules of both services that tell others what happened: the
// older one of messages (NEMS, FHIR STU3) and the newer one of signals (MNS, R4). Who
// may subscribe and publish, what a subscription may say, which subscriptions an event
// is for, and what they are sent (contract services.md, section 3).
//
// It is rules over values: it knows neither a cluster nor HTTP. A rule reads through
// Reader and returns a mutation. Values are not changed after they are made, but for
// Index, which locks itself; everything may be used by several goroutines.
package events
