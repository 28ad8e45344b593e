// Package backend defines the interface through which the server's packages use the cluster. Services use service.Store
// instead.
package backend
