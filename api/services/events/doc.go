// Package events implements the rules of the two notification services: event messages (NEMS, FHIR STU3) and signals
// (MNS, FHIR R4). It validates subscriptions and publications, matches events to subscriptions, and renders the
// notifications. See docs/services/subscriptions.md and docs/guides/events.md.
//
// Package operations serves the APIs, and api/server/delivery delivers the notifications. The in-memory mirrors of the
// control group, such as [Index], are safe for concurrent use.
package events
