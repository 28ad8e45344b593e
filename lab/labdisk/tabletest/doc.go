// Package tabletest lets tests of other packages look into the files of a store.
package tabletest
