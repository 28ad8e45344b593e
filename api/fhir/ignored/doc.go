// Package ignored finds the fields of an accepted request that a service neither stores nor acts on, so that the
// response can name them.
//
// A service marks what it uses, and every other field is reported. A field that a later version of a client adds is
// therefore reported without a change to the service.
package ignored
