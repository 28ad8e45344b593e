// Package recordview serves the client port's start page and the record view under /records/, where a user signs in,
// finds a patient and reads the record.
//
//   - All data comes from the node's HTTP API, called with the user's token. Access rules, redaction, rate limits and
//     the audit log therefore apply as for any client.
//   - No URL or title contains a name or an NHS number in plain text. URLs are encrypted with a key that exists only in
//     the session cookie.
//   - Sessions have no server-side state, so any node can serve any request.
//   - Every panel distinguishes empty, forbidden and failed results.
//   - The pages are read-only, except that a sandbox creates its example patient on request.
package recordview
