// Package node assembles a node from its settings and runs it. [Start] connects the cluster, the API and the listeners.
// [Runner.RunNode] adds the admin port, readiness and graceful shutdown.
package node
