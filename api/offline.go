package api

import (
	"crypto/rand"
	"time"

	"vertebra/api/server/edge"
	"vertebra/api/server/offline"
)

// NewOffline returns an engine that runs the services without a node, at a fixed time.
func NewOffline(now time.Time) (*offline.Engine, error) {
	return offline.New(now, offlineRules(), func(c edge.Cluster) (*edge.Edge, edge.Services) {
		e := &Edge{Edge: edge.New(edge.Config{Cluster: c, Random: rand.Reader}), config: Config{Cluster: c}, cluster: c}
		return e.Edge, services(e)
	})
}
