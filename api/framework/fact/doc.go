// Package fact writes down that something happened to a person's record: what
// record.Event carries from the service that made a change to the outbox that tells
// others of it.
//
// A fact names the version that the change made and no more: what a message says is
// read from that version when it is sent. It is a leaf, so that the services that make
// changes need not know who is told. Values are plain and safe for concurrent reading.
package fact
