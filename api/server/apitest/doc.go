// Package apitest provides an in-memory cluster with one shard, for tests. It checks preconditions and stores request
// outcomes like a real cluster, and can inject failures.
package apitest
