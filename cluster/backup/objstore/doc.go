// Package objstore has the locations, listings and errors of the directories and buckets in which archives keep their
// objects. Package archive reads and writes the objects. This package imports no other part of the node, so the audit
// log can use an archive without linking a store.
package objstore
