// Package outbound has the HTTP client with which a node calls webhooks and identity providers, and the log of its failures.
//
// The retrieval proxy cannot share the client, because it has its own CAs and ignores proxy variables. Nor can the backup
// archive, which is in a lower layer.
package outbound
