// Package operator serves operator routes on the admin port. The routes themselves are supplied by the services, and by
// the token, rate limit and audit packages.
package operator
