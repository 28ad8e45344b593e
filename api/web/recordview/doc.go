// Package recordview serves the client port's start page and the record view under /records/, where a user signs in,
// finds a patient and reads the record. The back office's pages under /records/office/ merge and unmerge patients.
//
//   - All data comes from the node's HTTP API, called with the user's token. Access rules, redaction, rate limits and
//     the audit log therefore apply as for any client.
//   - No URL or title contains a name or an NHS number in plain text. URLs are encrypted with a key that exists only in
//     the session cookie.
//   - Sessions have no server-side state, so any node can serve any request.
//   - Every panel distinguishes empty, forbidden and failed results.
//   - Only the back office's forms change data, apart from a sandbox's examples. Each has a request ID, so that sending
//     it twice starts one operation.
package recordview
