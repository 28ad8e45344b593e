// Package backend is the cluster as the edge has it, and what stands beside the services: tokens, the archive of accesses,
// operators' calls. A service asks service.Cluster instead, and knows no cluster.
package backend
