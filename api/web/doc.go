// Package web contains the code shared by the record view and the console: the page layout, static assets, security
// headers, and an in-process client for the node's HTTP API.
//
//   - Pages are rendered on the server and work without JavaScript, which only adds copy buttons and live updates.
//   - A page loads only embedded assets, is never cached, and rejects cross-origin forms.
//   - html/template escapes all stored and user-supplied text. No value is ever marked as safe HTML.
//   - Pages reach data only through [Client], so the API's access checks and audit log apply to them.
//
// DESIGN.md records the design decisions.
package web
