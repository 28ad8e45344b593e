// Package pemfile reads the certificates, revocation lists and keys in PEM files. Unlike encoding/pem, it skips nothing
// silently except comments.
//
// It accepts what editors, portals and cat produce: UTF-8, UTF-16 with a byte order mark, any line endings,
// indentation, text between blocks, and blocks with no newline between them. Errors name the file, and never quote it.
package pemfile
