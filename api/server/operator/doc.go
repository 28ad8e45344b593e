// Package operator answers the calls that operators make on the admin port. It knows none of them: a service brings its own
// ([service.Operated]), and so do tokens, limits and the archive of accesses.
package operator
