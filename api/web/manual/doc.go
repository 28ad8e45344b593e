// Package manual serves a node's documentation: the Markdown manual at /manual, and the forms for the API at /docs.
//
// The pages are written to be read in a repository too, so they link to each other by relative file names and GitHub's
// heading anchors. They are rendered at the first request, and their navigation follows from their folders and titles.
// The search at /manual/search runs on the server, and builds its index at the first query.
package manual
