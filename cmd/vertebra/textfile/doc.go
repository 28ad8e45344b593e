// Package textfile reads text files in UTF-8, or in UTF-16 with a byte order mark, and with any line endings.
//
// The result is always UTF-8 without a byte order mark. All commands read user-supplied text through this package, so
// that they accept the same files.
package textfile
