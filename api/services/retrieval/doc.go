// Package retrieval is a proxy that fetches the documents behind pointers and forwards GP Connect requests, following
// the Spine Secure Proxy.
//
// A request passes these steps, and reaches the provider only in the last:
//
//  1. parseRequest checks the method and the headers.
//  2. route checks the sender, the receiver and the target against the directory.
//  3. checkPatients finds the patients concerned, adds them to the audit entry, and enforces restrictions.
//  4. forward exchanges the node's admission permit for one of the receiver's slots, and streams the response.
//
// A request that waits for a provider therefore holds nothing that a request to another provider or service needs.
// Errors from net/http may quote the target, which may contain an NHS number, so they are never logged or returned.
// The log gets a failure instead, which names the cause.
package retrieval
