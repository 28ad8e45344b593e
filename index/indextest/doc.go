// Package indextest lets tests of other packages look into the files of a search index.
package indextest
