// Package certscmd implements the certs command, which creates certificates and keys and revokes certificates.
package certscmd
