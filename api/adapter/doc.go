// Package adapter connects the server to a running node. The packages of the server know only the interface
// backend.Cluster, so that they and their tests link neither Pebble nor Bleve.
package adapter
