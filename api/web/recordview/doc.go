// Package recordview is the start page of a node's port for clients, and the record view under /records/: sign in, find a
// person, read their record.
//
// The contract:
//   - All that a page shows comes from the node's HTTP API, called with the user's token. The package knows no service, so the
//     access rules, restrictions, limits and the audit log apply as they do to any client.
//   - No URL and no title has a name or an NHS number. URLs carry them encrypted with a key that only the session's cookie has.
//   - The node keeps no session: any node of a cluster answers any request.
//   - "None recorded", "not shown to you" and "could not be read" are three different answers in every panel.
//   - It changes no record, except that a sandbox makes its example on request.
package recordview
