// Package rules checks the conventions of the whole repository: the direction of imports, sizes, names, doc comments,
// and that the documents refer only to things that exist. It contains only tests.
//
// A rule is a function from a tree of files to a list of violations. Each rule runs on the repository, where it must
// find nothing, and on small trees with one injected violation each, where it must find exactly that violation.
package rules
