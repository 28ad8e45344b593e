// Package fact encodes the events that services attach to their mutations, for the outbox to deliver to subscribers.
//
// A fact refers to the record version that a change created, and the message is built from that version at delivery
// time. The package imports no service, so producers do not depend on consumers.
package fact
