// Package api assembles the services and the server of a node.
//
// services.go is the only list of services. Routes, permissions, error mappings, timers, notifications and admin
// endpoints all come from the modules listed there, so a service cannot bypass rate limits or the audit log. [Node]
// connects the services to the cluster, and [New] to HTTP and gRPC.
//
// Imports point one way: api -> {services, server, web} -> framework -> fhir. Only proto/vertebra/v1, client and
// leaders are public packages.
package api
