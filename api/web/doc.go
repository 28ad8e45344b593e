// Package web has what the record view (web/recordview) and the console (web/console) share: the frame of a page, the style
// sheet and script, the headers that confine a page, and calls of a node's own HTTP interfaces in process.
//
// The contract:
//   - Pages are rendered on the server and work without the script, which adds copy buttons and updates in place.
//   - A page loads nothing but the embedded assets, is never cached, and takes no form from another origin.
//   - Stored and typed text goes through html/template as text. No value is ever marked as safe HTML.
//   - Pages read and change things through Client, so the checks and the audit log of the HTTP interfaces apply to them.
//
// DESIGN.md has the decisions.
package web
